// Package admission is the subsystem that validates a client's request before it changes the cluster's state. It also
// provides dry runs and placement explanations. It has no code of its own.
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
// With --dry-run, package dryrun takes the same steps in a copy of the cluster, simulates that copy with package
// simulate, and tells which tasks would start and stop (simulate.go, dryruntext.go). Nothing is stored.
//
// Two packages build responses for the client. Package objects finds objects by name or id (lookup.go), and gives them
// the form of Docker's API (clientview.go). Package explain serves "miniswarm service explain" from the orchestrator's
// decisions and the scheduler's state (explainer.go).
package admission
