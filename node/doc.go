// Package node is the daemon of one machine. It keeps the machine's identity on disk and runs the parts.
//
// A [Node] always serves the Engine API on a unix socket. While the machine is part of a cluster, the node has a
// membership: an agent, the data plane and, on a manager, the store, the manager and the cluster port. Init, Join,
// Leave, Recover and Rejoin change the membership. They come through the socket, as with Docker.
//
// # Role
//
// The managers decide a node's role, and its certificate carries it. After a promotion or demotion, the node fetches
// a new certificate, and the manager's parts ([localManager]) start or stop. Everything else runs on. Package role
// decides when. A promoted node joins the raft group before it opens its replica. A demoted node deletes its replica
// after it has left the group.
//
// # State directory
//
//	state.json        addresses and known managers; exists while the machine is part of a cluster
//	certificates/     root certificate, certificate and key: see package identity
//	raft/             a manager's encrypted log and snapshots: see package raftstore
//	raft.key          the data keys, which encrypt the above and the certificate's key: see package datakeys
//	raft.former/      the log that the latest recovery or rejoining has replaced
//	manager.former/   the files of a manager that has followed a recovery by itself
//	recovery/         files of an interrupted recovery, which the next start completes: see package recovery
//	agent/            the tasks of this machine: see package agent
//	daemon.lock       locked while a daemon uses the directory
//
// Join and Init write state.json last, and Leave removes it first. So a crash at any moment leaves a complete member
// of a cluster, or none.
//
// With autolock, a manager cannot read raft.key after a restart, and thus nothing that is encrypted. Its agent and
// its data plane run as if no manager could be reached, until Unlock gets the key.
//
// # Start and stop
//
// The DNS server starts first and stops last. After it, the store opens. Then the manager, certificate renewal, the
// data plane and the agent run together. They also stop together, except for the store, which ends after the manager,
// so that everything that was acknowledged is on disk.
//
// Stopping the daemon stops no container and removes no kernel rule: replicas stay reachable until a daemon runs
// again. Only Leave cleans up, and a removal of the node by the cluster.
//
// # Status
//
// A node shows its state as metrics (package metrics), health checks (package health), and findings with hints
// (package doctor). The same pages are served on the socket, to other nodes on a manager's cluster port, and to the
// leader through the node's session. Managers show the pages of workers, which listen on no port.
package node
