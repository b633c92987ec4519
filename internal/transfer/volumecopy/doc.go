// Package volumecopy has the messages with which the leader makes nodes copy volumes, and the leader's client. Package
// volumehost handles them on the nodes.
//
// Nodes cannot reach each other, so the leader relays the data between two streams that the nodes open. The target
// writes it to a staging directory, which [Client.Activate] turns into a Docker volume.
//
// For a move, the leader calls Precopy, stops the volume's containers, and calls Finish and Activate. For a standby
// copy, it calls CopyTogether. Every call may be repeated with the same transfer, and continues with what has arrived.
// A call ends with the session between its node and its leader, so a deposed leader's calls do not reach a node that
// follows the next one.
package volumecopy
