// Package stream is the subsystem for long-lived connections between the CLI, managers and nodes, such as those for
// logs and port forwarding. It has no code, and nothing in it reaches a disk.
//
// A stream begins as an HTTP request, and package upgrade has the handshake. Nobody connects to a worker, so a node
// opens each of its streams itself:
//
//  1. Package leaderconn finds the leader, and opens the agent's session. On the manager, package handshakequeue
//     rate-limits the TLS handshakes of new sessions.
//  2. A command that needs a node reaches the leader, which asks the node for a stream over the session
//     (manager/dispatcher/streams.go).
//  3. The agent opens that with leaderconn, and serves HTTP on it (agent/leaderstreams.go). The leader's own agent uses
//     a pair of sockets instead (node/localstream.go). Package nodecall sends requests over such a stream.
//
// Three framings run over such streams. Released nodes speak them, so each stays as it is:
//
//   - Package tasklog carries "service logs", with all logs of a node on one stream.
//   - Package portforward carries "service forward", with one stream for each TCP connection.
//   - internal/transfer/volumecopy carries the data of volumes.
//
// Package keepalive has the connections that outlive a daemon. Package upstream is the HTTP client of both proxies.
package stream
