// Package health is the subsystem that detects a cluster's problems and sends alerts about them.
//
// A problem takes this path:
//
//  1. problems finds what the stored state shows: nodes.go, services.go with replicas.go and rollbacks.go, and
//     volumes.go. Each result is a Finding with a hint, and list.go keeps those that say that something is wrong now.
//  2. node/internal/checkup adds what only a running daemon knows, such as the state of its network and its proxy.
//     timedcheck limits how long such checks take.
//  3. 'miniswarm doctor' (node/doctor), 'miniswarm top' (cmd/miniswarm/internal/top) and the web UI (internal/ui)
//     show the findings. No finding is stored for them.
//
// An alert goes on from there:
//
//  1. The webhook URL (cmd/miniswarm/notify.go) reaches manager/engineapi/notify.go, which stores it in raft as a
//     cluster.Notifier.
//  2. node/notifications.go gives the list of problems to notify. Its tracker.go turns those that last into alerts.
//  3. reporter.go stores each alert in the Notifier, has post.go send it in one of the formats of webhookformats.go,
//     and marks it when the receiver has accepted it. So a new leader neither repeats nor forgets one.
//
// The health of a single container is not here: agent/docker follows its health check, and
// internal/rollout/readiness stands in for a missing one during an update.
package health
