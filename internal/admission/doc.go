// Package admission is the room of what stands between a client's request and the cluster's state. It has no code of
// its own.
//
// "miniswarm service update" reaches the leader in manager/engineapi/services.go, which takes the specification through
// package specs:
//
//  1. normalize.go checks its form and fills in what Docker stores, without a look at the cluster.
//  2. resolve.go replaces the names of networks by their ids.
//  3. validate.go checks it against the cluster, as for ports and secrets. Larger subjects have their own files, such
//     as domains.go, runnable.go and tasklimit.go.
//  4. updatespec.go makes it the service's specification, and keeps the one to which a rollback returns.
//
// The manager commits the result to the raft log (package raftstore), and package orchestrator makes the tasks follow.
//
// With --dry-run, package dryrun takes the same steps in a copy of the cluster, plays that copy with package simulate,
// and tells which tasks would start and stop (simulate.go, dryruntext.go). Nothing is stored.
//
// Two packages serve the way back to the client. Package objects finds objects by name or id (lookup.go), and gives
// them the form of Docker's API (clientview.go). Package explain answers "miniswarm service explain" from the
// orchestrator's decisions and the scheduler's accounts (explainer.go).
package admission
