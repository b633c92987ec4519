// Package leaderconn finds the leader among the managers and opens connections to it.
//
// [Connect] asks several managers for a session at the same time and returns the first connection that one of them
// accepts. [Open] opens one connection to one manager. Both use an HTTP upgrade on the manager's cluster port.
package leaderconn
