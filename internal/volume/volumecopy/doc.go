// Package volumecopy has the messages with which the leader makes nodes copy volumes, and the leader's client. Package
// volumehost handles them on the nodes.
//
// Nodes cannot reach each other, so the leader relays the data between two streams that the nodes open. What arrives
// lies in a staging place that is no Docker volume, until [Client.Activate] makes it one.
//
// A move is Precopy, the end of the volume's users, Finish and Activate. A standby copy is Copy. Every call may be
// repeated with the same transfer, and continues with what has arrived. A call ends with the session between its node
// and its leader, so a deposed leader's calls do not reach a node that follows the next one.
package volumecopy
