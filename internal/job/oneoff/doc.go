// Package oneoff implements one-off commands. A one-off task runs a single command with the spec of a service, but is
// not one of its replicas (see [cluster.OneOff]). "service run" takes this path:
//
//  1. cmd/miniswarm/internal/dockercli/servicerun.go sends an [api.RunRequest], and keeps that request open.
//  2. manager/engineapi/oneoff.go stores the result of [NewTask], and responds with each change of its [Status].
//  3. orchestrator/oneoff.go gives the task a node, which creates the container and does not start it yet.
//  4. The command attaches to the container through agent/engineaccess.go, and then has the task started. So it misses
//     no output.
//  5. When the request ends, the task is removed. If the leader could not do that, or another manager leads now,
//     [Holders.Due] finds the task.
//
// The package commits nothing.
package oneoff
