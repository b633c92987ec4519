// Package portforward implements port forwarding. It carries TCP connections from a port on the user's machine to a
// port inside a task's container, as "miniswarm service forward" does.
//
// Each connection has a stream of its own, an upgraded HTTP request that takes the way of "service exec": to any
// manager, from there to the leader, and on to the node over a connection that the node opens. So it shares nothing
// with the node's heartbeats, and a reset ends no other connection.
//
// The stream has frames: a length of two bytes, and that much data. An empty frame is the end of its direction. A
// stream that closes without one stands for a reset. So half-closes and resets arrive as such, whatever ssh and the
// proxies between the two ends make of them.
package portforward
