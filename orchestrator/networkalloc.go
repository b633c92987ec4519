package orchestrator

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/service/statuscode"
	"github.com/miniswarm/miniswarm/orchestrator/internal/alloc"
)

const (
	overlayDriver = "overlay"
	// vniOption is Swarm's option for the VXLAN ids of a network: in the spec the requested id, in the driver state the
	// allocated one.
	vniOption = "com.docker.network.driver.overlay.vxlanid_list"
	firstVNI  = 4096
	lastVNI   = 1<<24 - 1

	errNoIngress = "ingress network is missing; published ports need it: " +
		"run 'miniswarm network create --driver overlay --ingress ingress'"
	// fullNetwork follows the name of a network without a free address.
	fullNetwork = " is full: remove services or replicas from it, or create it again with a larger --subnet"
	errNoSubnet = "could not find an available, non-overlapping IPv4 address pool among the defaults " +
		"to assign to the network; remove unused networks, or create this one again with --subnet"
)

// noAddressOn returns the error of a task for which the network has no free address.
func noAddressOn(network string) string {
	return statuscode.NetworkFull.Text(network) + ", which" + fullNetwork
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
func (p *Planner) holdAddress(networkID, cidr string, hold bool) {
	n := p.networks[networkID]
	if n == nil {
		return
	}
	pool, at, ok := n.find(cidr)
	switch {
	case !ok:
	case hold:
		pool.Hold(at)
	default:
		p.retryAllocation = pool.Release(at) || p.retryAllocation
	}
}

// observeNetwork updates the planner after a change of a network.
func (p *Planner) observeNetwork(old, new *cluster.Network) {
	id := ""
	if old != nil {
		id = old.ID
		p.reserve(old, false)
	}
	if new != nil {
		id = new.ID
		p.reserve(new, true)
	}
	was := p.networks[id]
	if new == nil {
		p.accounts.RemoveNetwork(id)
		delete(p.networks, id)
		if p.ingress == id {
			p.ingress = ""
		}
	} else {
		p.accounts.SetNetwork(new)
		n := newNetwork(new)
		if was != nil && len(was.pools) == len(n.pools) && old != nil && reflect.DeepEqual(old.IPAMOptions, new.IPAMOptions) {
			n.pools = was.pools // the addresses in use stay
		}
		p.networks[id] = n
		if new.Spec.Ingress {
			p.ingress = id
		}
	}
	// Networks are few and change rarely, so everything that may depend on them is checked again.
	p.changedNetworks = true
	for _, n := range p.nodes {
		if n.obj != nil && (new == nil || new.Spec.Ingress || n.uses[id] > 0) {
			p.changedNodes[n.id] |= nodeAttachments
		}
	}
	for _, s := range p.services {
		p.requestAllocation(s)
	}
	p.retryAllocation = true
}

// reserve marks the subnets and the VXLAN id of an allocated network as used (hold) or free.
func (p *Planner) reserve(n *cluster.Network, hold bool) {
	if n.VNI != 0 {
		if hold {
			p.vnis[n.VXLANID()] = n.ID
			p.lastVNI = max(p.lastVNI, n.VXLANID())
		} else if p.vnis[n.VXLANID()] == n.ID {
			delete(p.vnis, n.VXLANID())
		}
	}
	p.subnets.Reserve(n, hold)
}

// findNetwork returns the network that an attachment names by id or by name, nil if there is none.
func (x *pass) findNetwork(target string) *network {
	if n := x.networks[target]; n != nil {
		return n
	}
	if obj := x.snap.NetworkNamed(target); obj != nil {
		return x.networks[obj.ID]
	}
	return nil
}

// allocateNetworks gives a subnet and a VXLAN id to each network that has none, ingress first (swarm-semantics.md, 5.1
// and 5.4).
func (x *pass) allocateNetworks() {
	if !x.changedNetworks {
		return
	}
	x.changedNetworks = false
	var todo []*network
	for _, n := range x.networks {
		if !n.local && !n.allocated() {
			todo = append(todo, n)
		}
	}
	slices.SortFunc(todo, func(a, b *network) int {
		if a.obj.Spec.Ingress != b.obj.Spec.Ingress {
			if a.obj.Spec.Ingress {
				return -1
			}
			return 1
		}
		return cmp.Or(
			a.obj.CreatedAt.Compare(b.obj.CreatedAt),
			cmp.Compare(a.obj.Version.Index, b.obj.Version.Index),
			cmp.Compare(a.obj.ID, b.obj.ID),
		)
	})
	for _, n := range todo {
		obj, err := x.allocateNetwork(n.obj)
		if err != "" {
			if n.unallocated != err {
				x.record(Decision{Kind: Allocation, Reason: fmt.Sprintf("network %s: %s", n.obj.Spec.Name, err)})
			}
			n.unallocated = err
			continue
		}
		x.changedNetworks = true // check again until the change is committed
		x.networkChanges = append(x.networkChanges, cluster.UpdateOf(obj))
		reason := fmt.Sprintf("network %s: subnet %s, VXLAN id %d", obj.Spec.Name, subnetsOf(obj), obj.VXLANID())
		x.record(Decision{Kind: Allocation, Reason: reason})
		// The rest of this pass uses the allocated network.
		subnets := x.subnets
		x.networks[obj.ID] = newNetwork(obj)
		x.reserve(obj, true)
		x.undo = append(x.undo, func() {
			x.reserve(obj, false)
			x.subnets = subnets // the next search begins where this one did
			x.networks[obj.ID] = n
		})
	}
}

// allocateNetwork returns a copy of the network with subnets and a VXLAN id, or the reason why it cannot have them.
func (x *pass) allocateNetwork(from *cluster.Network) (*cluster.Network, string) {
	obj := *from
	ipam := swarm.IPAMOptions{Driver: swarm.Driver{Name: "default"}}
	if o := from.Spec.IPAMOptions; o != nil {
		ipam.Configs = slices.Clone(o.Configs)
		if o.Driver.Name != "" {
			ipam.Driver = o.Driver
		}
	}
	if len(ipam.Configs) == 0 {
		ipam.Configs = make([]swarm.IPAMConfig, 1)
	}
	if from.Spec.IPv6Enabled && alloc.IsIPv6(ipam.Configs[0]) {
		// Every network has an IPv4 subnet, as in Swarm. That subnet comes first.
		if len(ipam.Configs) == 1 {
			ipam.Configs = append(ipam.Configs, swarm.IPAMConfig{})
		}
		slices.Reverse(ipam.Configs)
	}
	usable := false
	for i := range ipam.Configs {
		c := &ipam.Configs[i]
		if c.Subnet == "" {
			prefix, ok := x.subnets.Free(from.Spec.Ingress, x.snap.Nodes())
			if !ok {
				return nil, errNoSubnet
			}
			c.Subnet = prefix.String()
		} else if other := x.overlapping(c.Subnet, from.ID); other != "" {
			return nil, fmt.Sprintf("subnet %s overlaps with network %s; create this network again with another subnet",
				c.Subnet, other)
		}
		pool, ok := alloc.NewIPPool(*c)
		if ok && c.Gateway == "" {
			c.Gateway = pool.FirstHost()
		}
		usable = usable || ok
	}
	if !usable {
		return nil, "the network has no IPv4 subnet, and tasks need IPv4 addresses; create it again with one"
	}
	vni, err := x.freeVNI(from)
	if err != "" {
		return nil, err
	}
	obj.IPAMOptions, obj.VNI = &ipam, vni
	obj.DriverState = swarm.Driver{Name: overlayDriver, Options: map[string]string{}}
	if d := from.Spec.DriverConfiguration; d != nil {
		maps.Copy(obj.DriverState.Options, d.Options)
	}
	obj.DriverState.Options[vniOption] = strconv.FormatUint(uint64(vni), 10)
	x.chooseEncryption(&obj)
	return &obj, ""
}

func subnetsOf(n *cluster.Network) string {
	var list []string
	for _, c := range n.IPAMOptions.Configs {
		list = append(list, c.Subnet)
	}
	return strings.Join(list, ", ")
}

// overlapping returns the name of a network whose subnet overlaps with the given one, "" if there is none.
func (p *Planner) overlapping(subnet, self string) string {
	prefix, err := netip.ParsePrefix(subnet)
	if err != nil {
		return ""
	}
	found := ""
	for other, id := range p.subnets.Owners {
		if id != self && other.Overlaps(prefix) {
			if name := p.networkName(id); found == "" || name < found {
				found = name
			}
		}
	}
	return found
}

func (p *Planner) networkName(id string) string {
	if n := p.networks[id]; n != nil {
		return n.obj.Spec.Name
	}
	return id
}

// freeVNI returns the VXLAN id that the network asks for, otherwise the next one that was never used.
func (p *Planner) freeVNI(n *cluster.Network) (uint32, string) {
	if d := n.Spec.DriverConfiguration; d != nil && d.Options[vniOption] != "" {
		first, _, _ := strings.Cut(d.Options[vniOption], ",")
		v, err := strconv.ParseUint(strings.TrimSpace(first), 10, 32)
		if err != nil || v == 0 || v > lastVNI {
			return 0, fmt.Sprintf("invalid VXLAN id %q; create this network again with an id from 1 to %d",
				first, lastVNI)
		}
		if other, taken := p.vnis[uint32(v)]; taken && other != n.ID {
			return 0, fmt.Sprintf("VXLAN id %d is already used by network %s; to get a free id, "+
				"create this network again without --opt %s", v, p.networkName(other), vniOption)
		}
		return uint32(v), ""
	}
	if v := max(p.lastVNI+1, firstVNI); v <= lastVNI {
		return v, ""
	}
	for v := uint32(firstVNI); v <= lastVNI; v++ {
		if _, taken := p.vnis[v]; !taken {
			return v, ""
		}
	}
	return 0, "no free VXLAN id: remove overlay networks that are not in use"
}
