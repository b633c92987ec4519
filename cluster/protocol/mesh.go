package protocol

import (
	"cmp"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// A handover is the planned replacement or move of a service's only replica. During it, nodes hold new TCP connections:
// clients wait for the new replica instead of being refused.

// Mesh is the table of the data plane: the endpoints behind published ports, and the DNS names and addresses on overlay
// networks. If Complete is set, it replaces everything that was sent before. Otherwise its services and peers replace
// their earlier versions, and the others stay. [Mesh.Apply] merges an update into a table.
type Mesh struct {
	Seq            uint64
	Complete       bool
	Services       []MeshService `json:",omitempty"`
	RemoveServices []string      `json:",omitempty"`
	// Backends has the changed replicas of services that are otherwise unchanged.
	Backends []BackendChanges `json:",omitempty"`
	// Peers are nodes with their addresses in the overlay networks that they are attached to.
	Peers       []Peer   `json:",omitempty"`
	RemovePeers []string `json:",omitempty"`
	// DataPathPort is the UDP port of the overlay. Key is the secret of the probes between nodes up to 0.9. Both
	// never change, and only complete messages have them.
	DataPathPort uint16 `json:",omitempty"`
	Key          []byte `json:",omitempty"`
	// Digest identifies the content of the whole table after this update, also for another leader.
	Digest uint64 `json:",omitempty"`
	// Resumed begins a session in place of Complete: the table that the agent named in its Hello has the number Seq.
	Resumed bool `json:",omitempty"`
	// NoAck is set if nothing waits for this update, so that only a failure needs a MeshAck.
	NoAck bool `json:",omitempty"`
	// DownAfter is that of the last [Welcome]. It is not sent: an agent saves it with the table, for a start without a
	// leader.
	DownAfter time.Duration `json:",omitempty"`
}

// BackendChanges has the changed replicas of one service.
type BackendChanges struct {
	ServiceID string
	// Put adds or replaces replicas. Drain and Remove have task ids.
	Put    []Backend `json:",omitempty"`
	Drain  []string  `json:",omitempty"`
	Remove []string  `json:",omitempty"`
}

// HandoverLimit is how long requests and connections wait for the successor of a service's only replica.
const HandoverLimit = 30 * time.Second

// MeshService has the published ports of a service, its names on overlay networks, and the replicas behind both.
// Ports, networks and aliases are those of the spec, followed by those that only older replicas still have.
type MeshService struct {
	ServiceID string
	Name      string
	Ports     []swarm.PortConfig `json:",omitempty"`
	// Networks are the overlay networks of the service without ingress, in the order of its spec.
	Networks []MeshNetwork `json:",omitempty"`
	// BySource is set for sticky sessions: the client IP chooses the replica. Otherwise connections go to the replicas
	// in turn.
	BySource bool `json:",omitempty"`
	// Domains lead to the replicas that have an address on the ingress network.
	Domains []cluster.Domain `json:",omitempty"`
	// Guarded is set if the domains may be served only with the [DomainRules] that restrict access to them (basic auth,
	// IP allowlist). Then the only ports of domains are in [Backend.GuardedPorts]. So a version that knows no rules has
	// the routes, and no replica for them.
	Guarded bool `json:",omitempty"`
	// Handover is set if the service has domains, and the cluster has chosen to replace or move its only replica. It
	// stays set while the successor runs, because only a proxy finds out when the successor begins to listen.
	Handover bool `json:",omitempty"`
	// Hold is set in a handover until the successor runs and is no longer monitored, with or without domains. New TCP
	// connections then wait instead of being refused. It is never set for a member of a replicated store.
	Hold bool `json:",omitempty"`
	// Queue is set for the part of a hold in which no replica runs. Nodes then keep the SYNs of those connections.
	Queue bool `json:",omitempty"`
	// ComparesVersions is set during an update whose user has set an error rate limit. Reverse proxies then eject no
	// hung replica, because the limit needs its errors.
	ComparesVersions bool `json:",omitempty"`
	// Backends are sorted by task id.
	Backends []Backend
}

// MeshNetwork is what one overlay network knows about a service.
type MeshNetwork struct {
	NetworkID string
	// VIP is the service's virtual IP without prefix length, empty in endpoint mode dnsrr.
	VIP string `json:",omitempty"`
	// Aliases are further names of the service on this network.
	Aliases []string `json:",omitempty"`
	// Member is set for a member of a replicated store. It has an address only if the address stays the same across its
	// tasks.
	Member StoreMember `json:",omitzero"`
}

// StoreMember says which clients resolve a service to the address of its only replica instead of its virtual IP.
type StoreMember struct {
	// Addr has no prefix length. It stays set while the replica is down.
	Addr string
	// Repository is the image of those clients, without tag and digest.
	Repository string
	// Store is the same for all members of a store. They are such clients too, whatever their images.
	Store string `json:",omitempty"`
}

// Backend is one replica that may receive traffic.
type Backend struct {
	TaskID string
	NodeID string
	// Addr is the task's IP address on the ingress network without prefix length, empty if the task has none.
	Addr string `json:",omitempty"`
	// Networks has the task's addresses on other overlay networks.
	Networks []BackendAddr `json:",omitempty"`
	// Names are the DNS names of this task only, on all its networks: the name of the container and its short id. A
	// reverse lookup of its addresses returns the first one.
	Names []string `json:",omitempty"`
	// Draining is set if the replica gets no new connections. Existing ones continue.
	Draining bool `json:",omitempty"`
	// Listed and Inside allow peer discovery during startup. A starting replica is also marked Draining, so published
	// ports, domains and nodes of earlier releases leave it out. Listed puts it into tasks.NAME and gives it its own
	// names. With Inside, the names and virtual IPs of its service lead to it too.
	Listed bool `json:",omitempty"`
	Inside bool `json:",omitempty"`
	// OnTrial is set for the new replicas of an update with the default error rate limit. While they fail every request,
	// reverse proxies send them only a few.
	OnTrial bool `json:",omitempty"`
	// Own has the ports, networks and aliases that the replica was started with, or is nil if they match its
	// MeshService.
	Own *Endpoints `json:",omitempty"`
	// IPv6 is empty for a replica that is reached over IPv4 only.
	IPv6 IPv6 `json:",omitempty"`
	// Slot is the name of the task's slot if its service has BySource. Clients stay with the slot when its task changes.
	Slot string `json:",omitempty"`
	// ExposedPort is the only TCP port that the replica's image exposes, 0 if there is not exactly one.
	ExposedPort uint16 `json:",omitempty"`
	// OwnDomains has those domains of its MeshService that the replica serves at another port, until it is replaced.
	OwnDomains []cluster.Domain `json:",omitempty"`
	// GuardedPorts replaces ExposedPort and OwnDomains if the MeshService is Guarded. It has a port, or 0, for each of
	// the domains.
	GuardedPorts []uint16 `json:",omitempty"`
}

// DomainPort returns the port at which the replica serves a domain of its service, or 0 if it does not serve it.
func (b *Backend) DomainPort(d cluster.Domain) uint16 {
	if b.Addr == "" {
		return 0
	}
	if i := slices.IndexFunc(b.OwnDomains, d.SameRoute); i >= 0 {
		d = b.OwnDomains[i]
	}
	return cmp.Or(d.Port, b.ExposedPort)
}

// Endpoints are the published ports, networks and aliases by which replicas are reached. The networks have no VIP.
type Endpoints struct {
	Ports    []swarm.PortConfig `json:",omitempty"`
	Networks []MeshNetwork      `json:",omitempty"`
}

// Equal reports whether all fields are equal. Either side may be nil.
func (e *Endpoints) Equal(o *Endpoints) bool {
	if e == nil || o == nil {
		return e == o
	}
	return slices.Equal(e.Ports, o.Ports) && slices.EqualFunc(e.Networks, o.Networks, MeshNetwork.Equal)
}

// Target returns the port at which the replica serves a published port of its service, or 0 if it does not serve it. A
// replica that was started without the published port serves it if it has the same target under another number
// or address.
func (b *Backend) Target(p swarm.PortConfig) (target uint32) {
	if b.Own == nil {
		return p.TargetPort
	}
	for _, own := range b.Own.Ports {
		switch {
		case cluster.Transport(own) != cluster.Transport(p):
		case own.PublishedPort == p.PublishedPort && cluster.CoversAddresses(own, p):
			return own.TargetPort
		case own.TargetPort == p.TargetPort:
			target = own.TargetPort
		}
	}
	return target
}

// HasAlias reports whether the replica was started with one of the aliases that its service has on a network.
func (b *Backend) HasAlias(networkID, alias string) bool {
	return b.Own == nil || slices.ContainsFunc(b.Own.Networks, func(n MeshNetwork) bool {
		return n.NetworkID == networkID && slices.Contains(n.Aliases, alias)
	})
}

// BackendAddr is a replica's IP address on one network, without prefix length.
type BackendAddr struct{ NetworkID, Addr string }

// Equal reports whether all fields are equal.
func (b Backend) Equal(o Backend) bool {
	return b.TaskID == o.TaskID && b.NodeID == o.NodeID && b.Addr == o.Addr && b.Draining == o.Draining &&
		b.Listed == o.Listed && b.Inside == o.Inside && b.OnTrial == o.OnTrial &&
		slices.Equal(b.Networks, o.Networks) && slices.Equal(b.Names, o.Names) && b.Own.Equal(o.Own) &&
		b.IPv6 == o.IPv6 && b.Slot == o.Slot && b.ExposedPort == o.ExposedPort &&
		slices.Equal(b.OwnDomains, o.OwnDomains) && slices.Equal(b.GuardedPorts, o.GuardedPorts)
}

// Equal reports whether all fields are equal.
func (n MeshNetwork) Equal(o MeshNetwork) bool {
	return n.NetworkID == o.NetworkID && n.VIP == o.VIP && n.Member == o.Member && slices.Equal(n.Aliases, o.Aliases)
}

// Peer has what the data plane needs to know about another node.
type Peer struct {
	NodeID string
	// Addr is the node's underlay address.
	Addr string
	// Attachments maps a network id to the node's address in the network, in CIDR form.
	Attachments map[string]string
	// WireGuard is nil if the node has no key, is not behind NAT, and has no policy for a public address.
	WireGuard *cluster.WireGuard `json:",omitempty"`
	// Down is set if the node must not get traffic. The table keeps those of its replicas that have no other place to
	// run. These replicas still get traffic as long as the machine responds to pings.
	Down bool `json:",omitempty"`
	// Suspect is set if heartbeats of the node's daemon are missing. The nodes that send it traffic then probe its
	// kernel to find out whether the machine is still running.
	Suspect bool `json:",omitempty"`
}
