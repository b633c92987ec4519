// Package cluster has miniswarm's vocabulary, its objects and the tables that store them. All other packages use it.
//
// The objects are those of Docker's Engine API (github.com/docker/docker/api/types/swarm), so nothing has to be
// converted. A type is wrapped where the cluster must store something that Docker has no field for.
//
// # Glossary
//
// The words are Docker Swarm's:
//
//   - node: one machine in the cluster. A worker runs tasks; a manager also has a copy of the store.
//   - service: what the user wants to run: an image, a number of replicas, ports, networks, policies.
//   - replica: one of the containers that a service is to have.
//   - task: one attempt to run one replica. A task runs at most once. If it exits, a task with a new id replaces it.
//   - slot: the number of a replica in a replicated service (1, 2, 3 ...). The tasks that replace each other have the
//     same slot. In a global service, each node is a slot.
//   - job: a service whose tasks run until they complete: a number of times (slots 0, 1, 2 ...), or once on each node.
//     Each change of its spec starts another run, a job iteration.
//   - desired state: the state that managers want a task to reach. State: the state that was observed. Both only move
//     forward, except that a stop is canceled if an unreachable node returns before the replacement is ready.
//   - spec version: the version of the service's spec that a task was created from. Tasks with the same spec version
//     share one template. A [ServiceVersion] joins the spec versions whose tasks run the same.
//   - ingress: the network that connects the published ports of every node with the tasks on all nodes.
//   - attachment: the address of a node or a task on a network.
//   - volume: a directory on one node that outlives tasks. Volumes of one name on two nodes have different data.
//   - availability: whether a node takes new tasks and keeps its tasks (active), only keeps them (pause), or neither
//     (drain).
//
// These are miniswarm's own:
//
//   - domain: a host name, perhaps with a path, at which a service is served over HTTPS. It is a label of the service.
//   - proxy: the reverse proxy, a process on each node that serves the domains.
//   - certificate: as an object, that of one host name, with its key and the state of its order. Nodes have their own
//     certificates, which are not in the tables.
//   - release: one deployment of a stack, to which it can be rolled back.
//   - feature level: a number that says what a version of miniswarm can store and run.
//
// # Older names
//
// Some released or stored names predate the manual's terms:
//
//   - [StandbyCopy] is a standby copy of a volume.
//   - [AccessEntry] is an entry of the audit log.
//   - [Grant] has the permissions of a deploy key or read-only key.
//   - [StoredImage] finds a stored image: one that the managers store in place of a registry.
//   - [GuardAuthor] and [HasRestrictedDomain] concern access restrictions: basic auth and IP allowlists. [Guard] is
//     unrelated: it is a precondition of a transaction.
//
// # Tables
//
// [State] has every object, indexed by id and, if names are unique, by name. Tasks are also indexed by service and by
// node. State has one writer, which applies a [Txn] at a log index and gets the [Event]s in order. [State.Snapshot]
// costs O(1) and returns an immutable view that readers may keep; writers never wait for readers. Stored objects are
// never modified: to change one, copy it, change the copy, and put the copy in a transaction.
//
// This package does no I/O, reads no clock, starts no goroutine and draws no random numbers: times, sources of
// randomness and log indexes are arguments. All managers apply the same transactions at the same indexes, so their
// tables are equal ([Snapshot.Digest]).
package cluster
