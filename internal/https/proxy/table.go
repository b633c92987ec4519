package proxy

import (
	"net/netip"
	"time"

	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// Table is the reverse proxy's whole configuration, which the node's daemon sends it. Each one replaces the one before.
type Table struct {
	Routes []Route
	Sites  []Site
	// Rules hold for the routes that have the names and paths of their domains.
	Rules []Rules `json:",omitempty"`
	// Trusted has the proxies in front, whose forwarded headers and PROXY protocol count.
	Trusted []netip.Prefix `json:",omitempty"`
	// DownAfter is the silence after which a node is Down. A request waits at least that long for a silent replica.
	DownAfter time.Duration `json:",omitempty"`
}

// Rules are the options for the domains of one service, such as basic auth, the IP allowlist and redirects.
type Rules = protocol.DomainRules

// Route sends the requests for a name and a path to a service. The longest path that matches whole segments wins.
type Route struct {
	// Name and Path are as in cluster.Domain.
	Name, Path string
	ServiceID  string
	// BySource is set if the client's address chooses the replica.
	BySource bool `json:",omitempty"`
	// Handover is set while the service's only replica is replaced. Requests that find no replica are then held for
	// longer.
	Handover bool `json:",omitempty"`
	// ComparesVersions is as in protocol.MeshService.
	ComparesVersions bool `json:",omitempty"`
	Replicas         []Replica
	// Restricted is set if the route may be served only with its access restrictions. Its replicas are then in Behind,
	// where a version that knows no rules does not find them.
	Restricted bool      `json:"Guarded,omitempty"`
	Behind     []Replica `json:",omitempty"`
}

// Replica is one backend to which the requests of a route can go.
type Replica struct {
	TaskID string
	Addr   netip.AddrPort
	// Slot is set if the route has BySource. Clients stay with the slot when its task changes.
	Slot string `json:",omitempty"`
	// Draining is set if the replica gets no new requests. Open ones continue.
	Draining bool `json:",omitempty"`
	// Unreachable is set while its node is taken for dead. Its open requests end, and are repeated where that is safe.
	Unreachable bool `json:",omitempty"`
	// OnTrial is as in protocol.Backend.
	OnTrial bool `json:",omitempty"`
}

// Site has what TLS needs for one domain name.
type Site struct {
	Name string
	// Chain and Key are in PEM, and empty while there is no certificate.
	Chain, Key []byte `json:",omitempty"`
	// Thumbprint is the digest of the ACME account key, with which the proxy answers HTTP-01 challenges. While it is
	// empty, challenges are forwarded like other requests.
	Thumbprint string `json:",omitempty"`
}

// Counts are the requests that one proxy has sent to one replica since the counts were last taken.
type Counts struct {
	ServiceID string
	// TaskID is empty for the requests that found no replica. Those that are still waiting for one are open.
	TaskID string
	// Requests counts those that got a response or failed. Errors are those of them with a status from 500, with a gRPC
	// status that blames the server, or without a response.
	Requests, Errors uint64
	// Time is the sum of their times until the response headers, and Longest the longest of them.
	Time, Longest time.Duration
	// Open is how many are under way.
	Open int
	// Responded is set if the replica has begun a response, and Hung if it is ejected and a trial request has hung.
	Responded, Hung bool `json:",omitempty"`
}

// Plus returns the counts of c and other together, with the service and the task of c.
func (c Counts) Plus(other Counts) Counts {
	c.Requests, c.Errors, c.Open = c.Requests+other.Requests, c.Errors+other.Errors, c.Open+other.Open
	c.Time, c.Longest = c.Time+other.Time, max(c.Longest, other.Longest)
	c.Responded, c.Hung = c.Responded || other.Responded, c.Hung || other.Hung
	return c
}
