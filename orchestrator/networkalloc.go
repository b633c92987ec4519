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
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/orchestrator/internal/alloc"
)

// This file gives each new overlay network its subnets, its VXLAN id (VNI), and its encryption and MTU options. The
// draft may never be committed, so tx.undo takes the reservations back, and setNetwork makes them permanent.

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

// setNetwork updates the allocator after a change of a network, and returns the id of the network.
func (al *allocator) setNetwork(old, new *cluster.Network) (id string) {
	if old != nil {
		id = old.ID
		al.reserve(old, false)
	}
	if new != nil {
		id = new.ID
		al.reserve(new, true)
	}
	was := al.networks[id]
	if new == nil {
		delete(al.networks, id)
		if al.ingress == id {
			al.ingress = ""
		}
	} else {
		n := newNetwork(new)
		if was != nil && len(was.pools) == len(n.pools) && sameIPAM(old, new) {
			n.pools = was.pools // the addresses in use stay
		}
		al.networks[id] = n
		if new.Spec.Ingress {
			al.ingress = id
		}
	}
	al.changedNetworks, al.retryAllocation = true, true
	return id
}

// sameIPAM reports whether two versions of a network have the same address configuration. old may be nil.
func sameIPAM(old, new *cluster.Network) bool {
	return old != nil && reflect.DeepEqual(old.IPAMOptions, new.IPAMOptions)
}

// reserve marks the subnets and the VXLAN id of an allocated network as used (hold) or free.
func (al *allocator) reserve(n *cluster.Network, hold bool) {
	if n.VNI != 0 {
		if hold {
			al.vnis[n.VXLANID()] = n.ID
			al.lastVNI = max(al.lastVNI, n.VXLANID())
		} else if al.vnis[n.VXLANID()] == n.ID {
			delete(al.vnis, n.VXLANID())
		}
	}
	al.subnets.Reserve(n, hold)
}

// allocateNetworks gives a subnet and a VXLAN id to each network that has none, ingress first (swarm-semantics.md, 5.1
// and 5.4).
func (al *allocator) allocateNetworks(tx *draft) {
	if !al.changedNetworks {
		return
	}
	al.changedNetworks = false
	var todo []*network
	for _, n := range al.networks {
		if !n.local && !n.allocated() {
			todo = append(todo, n)
		}
	}
	slices.SortFunc(todo, func(a, b *network) int {
		return cmp.Or(
			trueFirst(a.obj.Spec.Ingress, b.obj.Spec.Ingress),
			a.obj.CreatedAt.Compare(b.obj.CreatedAt),
			cmp.Compare(a.obj.Version.Index, b.obj.Version.Index),
			cmp.Compare(a.obj.ID, b.obj.ID),
		)
	})
	for _, n := range todo {
		obj, err := al.allocateNetwork(tx, n.obj)
		if err != "" {
			if n.unallocated != err {
				tx.record(Decision{Kind: Allocation, Reason: fmt.Sprintf("network %s: %s", n.obj.Spec.Name, err)})
			}
			n.unallocated = err
			continue
		}
		al.changedNetworks = true // check again until the change is committed
		tx.networkChanges = append(tx.networkChanges, cluster.UpdateOf(obj))
		reason := fmt.Sprintf("network %s: subnet %s, VXLAN id %d", obj.Spec.Name, subnetsOf(obj), obj.VXLANID())
		tx.record(Decision{Kind: Allocation, Reason: reason})
		// The rest of this pass uses the allocated network.
		subnets := al.subnets
		al.networks[obj.ID] = newNetwork(obj)
		al.reserve(obj, true)
		tx.undo = append(tx.undo, func() {
			al.reserve(obj, false)
			al.subnets = subnets // the next search begins where this one did
			al.networks[obj.ID] = n
		})
	}
}

// allocateNetwork returns a copy of the network with subnets and a VXLAN id, or the reason why it cannot have them.
func (al *allocator) allocateNetwork(tx *draft, from *cluster.Network) (*cluster.Network, string) {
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
			prefix, ok := al.subnets.Free(from.Spec.Ingress, tx.snap.Nodes())
			if !ok {
				return nil, errNoSubnet
			}
			c.Subnet = prefix.String()
		} else if other := al.overlapping(c.Subnet, from.ID); other != "" {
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
	vni, err := al.freeVNI(from)
	if err != "" {
		return nil, err
	}
	obj.IPAMOptions, obj.VNI = &ipam, vni
	obj.DriverState = swarm.Driver{Name: overlayDriver, Options: map[string]string{}}
	if d := from.Spec.DriverConfiguration; d != nil {
		maps.Copy(obj.DriverState.Options, d.Options)
	}
	obj.DriverState.Options[vniOption] = strconv.FormatUint(uint64(vni), 10)
	al.chooseEncryption(&obj, tx.nodes)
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
func (al *allocator) overlapping(subnet, self string) string {
	prefix, err := netip.ParsePrefix(subnet)
	if err != nil {
		return ""
	}
	found := ""
	for other, id := range al.subnets.Owners {
		if id != self && other.Overlaps(prefix) {
			if name := al.networkName(id); found == "" || name < found {
				found = name
			}
		}
	}
	return found
}

func (al *allocator) networkName(id string) string {
	if n := al.networks[id]; n != nil {
		return n.obj.Spec.Name
	}
	return id
}

// freeVNI returns the VXLAN id that the network asks for, otherwise the next one that was never used.
func (al *allocator) freeVNI(n *cluster.Network) (uint32, string) {
	if d := n.Spec.DriverConfiguration; d != nil && d.Options[vniOption] != "" {
		first, _, _ := strings.Cut(d.Options[vniOption], ",")
		v, err := strconv.ParseUint(strings.TrimSpace(first), 10, 32)
		if err != nil || v == 0 || v > lastVNI {
			return 0, fmt.Sprintf("invalid VXLAN id %q; create this network again with an id from 1 to %d",
				first, lastVNI)
		}
		if other, taken := al.vnis[uint32(v)]; taken && other != n.ID {
			return 0, fmt.Sprintf("VXLAN id %d is already used by network %s; to get a free id, "+
				"create this network again without --opt %s", v, al.networkName(other), vniOption)
		}
		return uint32(v), ""
	}
	if v := max(al.lastVNI+1, firstVNI); v <= lastVNI {
		return v, ""
	}
	for v := uint32(firstVNI); v <= lastVNI; v++ {
		if _, taken := al.vnis[v]; !taken {
			return v, ""
		}
	}
	return 0, "no free VXLAN id: remove overlay networks that are not in use"
}

// mtuOption is Docker's option for the MTU that VXLAN over IPv4 may use. Containers get 50 bytes less.
const mtuOption = "com.docker.network.driver.mtu"

// chooseEncryption decides whether a new network is encrypted. Unless the user chose an MTU, it leaves room in an
// Ethernet frame for WireGuard or IPv6. A container's MTU cannot change, so the nodes deal with narrower paths.
func (al *allocator) chooseEncryption(n *cluster.Network, nodes map[string]*node) {
	options, mtu := n.DriverState.Options, ""
	if al.encryptAll || cluster.AsksForEncryption(n.Spec.DriverConfiguration) {
		if !n.Encrypted() {
			options[cluster.OptionEncrypted] = "true"
		}
		n.VNI, mtu = n.VNI|cluster.VNIEncrypted, "1400"
	} else if hasIPv6Node(nodes) {
		mtu = "1480"
	}
	if mtu != "" && options[mtuOption] == "" {
		options[mtuOption] = mtu
	}
}

func hasIPv6Node(nodes map[string]*node) bool {
	for _, n := range nodes {
		if n.obj != nil && strings.Contains(n.obj.DataAddr, ":") {
			return true
		}
	}
	return false
}
