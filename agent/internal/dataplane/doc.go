// Package dataplane keeps the data plane of a node up to date with the routing table that the leader sends.
//
// A [Syncer] merges the leader's updates into one table and applies the whole table. The table has three readers: the
// kernel, which routes connections (planinput.go), the DNS server of the node's containers (dnstable.go), and the
// proxy.
package dataplane
