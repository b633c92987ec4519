// Package report defines what the probe in a container tells the comparison with Docker Compose.
package report

import "net/netip"

// EventsFile is the file in the shared directory to which all probes append lines of the form "SERVICE EVENT".
const EventsFile = "events"

// Self is what a process observes without contacting its peers.
type Self struct {
	Service string
	// ID is different for each start of the process.
	ID       string
	Hostname string
	// HostnameAddrs is what the host name resolves to, in the resolver's order.
	HostnameAddrs []netip.Addr
	// Interfaces excludes the loopback interface.
	Interfaces []Interface
	Gateway    netip.Addr
	// Properties has the values that can be compared literally, by topic.
	Properties map[string]string
}

// Interface is a network interface with its IPv4 address.
type Interface struct {
	Name string
	Addr netip.Prefix
	MTU  int
}

// Contact is the result of contacting a name or an address.
type Contact struct {
	// Addrs is the result of the forward lookup. The other fields are about the first address.
	Addrs []netip.Addr
	// Reverse is the result of the reverse lookup, and ReverseAddrs is what that name resolves to.
	Reverse      string
	ReverseAddrs []netip.Addr
	TCP, UDP     Reply
	Ping         bool
}

// Reply is a probe's response to a peer. It is the zero value if there was no response.
type Reply struct {
	Service string
	// Source is the client's address as the server sees it.
	Source netip.Addr
	// Callback is the service that the server reached at Source.
	Callback string
}
