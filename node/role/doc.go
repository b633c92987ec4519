// Package role starts the manager on a machine after a promotion, and stops it after a demotion.
//
// A [Supervisor] decides by the role in the node's certificate. What it decides about is behind two interfaces:
// [Machine] is the machine's disk, certificate and network, and [Parts] is what runs there while the node is a
// manager. So the same code works in a daemon and in a simulation. [Join] asks the leader for a place in the raft
// group, and [Renewal] asks managers for a certificate.
//
// # Promotion
//
//  1. The leader says that this node should be a manager, and the node fetches a certificate with that role.
//  2. The machine asks to join the raft group ([Join]).
//  3. It deletes any replica that it has, saves its raft id, and opens a new replica.
//
// If the machine stops in between, it starts with step 2, as does a manager that has lost its replica. Asking again is
// harmless: the group gives the same response until the member has caught up, and a new raft id afterwards. If a step
// fails, the supervisor tries again every second and renews the certificate, because the node may be a worker again.
//
// # Demotion
//
// The leader first removes the manager from the raft group, and then issues a certificate for a worker. The manager's
// store may or may not hear of the removal. Both events stop the manager. Its replica is deleted only with the
// certificate of a worker, or for a new membership. A manager that was removed, but still has its old certificate,
// asks for a new one and waits for a moment. Then it asks to join again: it was promoted again meanwhile.
package role
