package orchestrator

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/orchestrator/internal/alloc"
)

// allocator knows which subnets, VXLAN ids, addresses and published ports are in use. It gives free ones to networks
// (networkalloc.go) and to services (ports.go, virtualips.go). It is rebuilt from the stored objects, and counts the
// holders of each address: the tasks, nodes and services that have it.
type allocator struct {
	networks map[string]*network
	ingress  string // id of the ingress network, "" if there is none
	// encryptAll is a setting of the cluster object.
	encryptAll bool

	// Subnets and VXLAN ids in use with the id of their network, published ports with the id of their service.
	subnets alloc.Subnets
	vnis    map[uint32]string
	lastVNI uint32
	ports   alloc.Ports

	// changedNetworks is set when the next pass has to check the networks, retryAllocation when ports or addresses were
	// freed.
	changedNetworks, retryAllocation bool
	// unallocatedServices has the services that lack ports or addresses.
	unallocatedServices map[*service]struct{}
	// nodesWithoutIngressAddr has the nodes for which the ingress network had no free address.
	nodesWithoutIngressAddr map[*node]struct{}
}

func newAllocator() *allocator {
	return &allocator{
		networks:                make(map[string]*network),
		subnets:                 alloc.Subnets{Owners: make(map[netip.Prefix]string)},
		vnis:                    make(map[uint32]string),
		ports:                   make(alloc.Ports),
		unallocatedServices:     make(map[*service]struct{}),
		nodesWithoutIngressAddr: make(map[*node]struct{}),
	}
}

// network is what the planner keeps about one network between passes.
type network struct {
	obj *cluster.Network
	// local is true for networks that each node manages itself (host, bridge, macvlan ...). Nothing is allocated for
	// them.
	local bool
	// pools are the subnets' addresses, empty until the network is allocated.
	pools []*alloc.IPPool
	// unallocated is the reason why the network could not be allocated, "" otherwise.
	unallocated string
}

func newNetwork(obj *cluster.Network) *network {
	n := &network{obj: obj, local: obj.Local()}
	if n.local || obj.VNI == 0 || obj.IPAMOptions == nil {
		return n
	}
	for _, c := range obj.IPAMOptions.Configs {
		if p, ok := alloc.NewIPPool(c); ok {
			if obj.Spec.Ingress {
				p.ReserveForNodes()
			}
			n.pools = append(n.pools, p)
		}
	}
	return n
}

func (n *network) allocated() bool { return len(n.pools) > 0 }

// find returns the pool that an address belongs to, and the offset of the address in it.
func (n *network) find(cidr string) (*alloc.IPPool, uint32, bool) {
	for _, p := range n.pools {
		if at, ok := p.Offset(cidr); ok {
			return p, at, true
		}
	}
	return nil, 0, false
}

// holdAddress adds or removes one holder of an address.
func (al *allocator) holdAddress(networkID, cidr string, hold bool) {
	n := al.networks[networkID]
	if n == nil {
		return
	}
	pool, at, ok := n.find(cidr)
	switch {
	case !ok:
	case hold:
		pool.Hold(at)
	default:
		al.retryAllocation = pool.Release(at) || al.retryAllocation
	}
}

func (al *allocator) holdAttachments(n *cluster.Node, hold bool) {
	for network, cidr := range n.Attachments {
		al.holdAddress(network, cidr, hold)
	}
}

// findNetwork returns the network that an attachment names by id or by name, nil if there is none.
func (al *allocator) findNetwork(snap *cluster.Snapshot, target string) *network {
	if n := al.networks[target]; n != nil {
		return n
	}
	if obj := snap.NetworkNamed(target); obj != nil {
		return al.networks[obj.ID]
	}
	return nil
}

// networksOf returns the networks on which tasks of t's spec version need addresses, ingress first.
func (al *allocator) networksOf(snap *cluster.Snapshot, s *service, t *cluster.Task) []*network {
	var nets []*network
	publishesOnMesh := t.Endpoint != nil && usesMesh(t.Endpoint.Ports)
	if publishesOnMesh || cluster.HasDomain(t.ServiceAnnotations.Labels) {
		if n := al.networks[al.ingress]; n != nil {
			nets = append(nets, n)
		}
	}
	for _, a := range networks(&t.Spec, s.obj) {
		if n := al.findNetwork(snap, a.Target); n != nil && !slices.Contains(nets, n) {
			nets = append(nets, n)
		}
	}
	return nets
}

// lastAddress is the address of a pool that was allocated last, as far as the stored tasks show.
type lastAddress struct {
	when time.Time
	at   uint32
}

// noteLastAddress finds the last allocated address of each pool, so that a new leader continues after it. Finished
// tasks count too. Where addresses are inherited, the age of a task says nothing, and the highest address counts.
func (al *allocator) noteLastAddress(latest map[*alloc.IPPool]lastAddress, t *cluster.Task) {
	for _, a := range t.NetworksAttachments {
		n := al.networks[a.Network.ID]
		if n == nil {
			continue
		}
		var when time.Time
		if n.obj.Spec.Ingress {
			when = t.CreatedAt
		}
		for _, cidr := range a.Addresses {
			pool, at, ok := n.find(cidr)
			if !ok {
				continue
			}
			was, seen := latest[pool]
			if !seen || cmp.Or(when.Compare(was.when), cmp.Compare(at, was.at)) > 0 {
				latest[pool] = lastAddress{when: when, at: at}
			}
		}
	}
}
