// Package manager runs a manager of the cluster. It calls the orchestrator with the current time and state, commits the
// changes that the orchestrator decides on, and serves the cluster port.
//
// Every manager runs a [Manager] on its replica of the store. For the length of its term, the leader also runs the
// orchestrator loop, the dispatcher for agents, the certificate authority, the role manager, and the loop that
// completes rotations of the root CA. The other managers redirect callers to the leader. No state outlives a term: a
// new leader builds everything from the store.
//
// The cluster port (2377/tcp) serves these paths, all under TLS:
//
//	/ca/...                      everybody          root certificate; certificates for a join token or for renewal
//	/session                     workers, managers  the session of an agent; a follower answers 421 and names the leader
//	/streams/...                 workers, managers  streams that the leader has requested from an agent
//	/attachments                 workers, managers  an address for a container that a person attaches to a network
//	/images/...                  workers, managers  blobs of stored images by digest; managers also copy and count them
//	/raft/members                managers           join the raft group
//	/raft/...                    managers           messages and snapshots of the raft group
//	/metrics, /healthz, /readyz  workers, managers  metrics and health of this manager
//	/engine/...                  managers           the Engine API's swarm endpoints, forwarded by other managers
package manager
