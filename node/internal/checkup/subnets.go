package checkup

import (
	"fmt"
	"net/netip"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/ingress"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/network/hostrange"
)

const checkSubnets = "subnets"

// avoidsRoutes is the note of moveNetwork for a network that overlaps.
const avoidsRoutes = "Without --subnet, the new network gets a subnet that no node uses. "

// moveNetwork says how a network gets another subnet. note is "", or a sentence and a space to put before the steps.
// flags is "", or flags of 'network create' and a space.
func moveNetwork(name string, isIngress bool, note, flags string) string {
	if isIngress {
		return fmt.Sprintf("Create the network again, on a manager; published ports are closed meanwhile. %[2]s"+
			"1. Run 'miniswarm service update --publish-rm TARGET_PORT SERVICE' for each published port "+
			"(TARGET_PORT is the container's port, such as 80 or 53/udp). "+
			"2. Run 'miniswarm network rm %[1]s' and 'miniswarm network create -d overlay --ingress %[3]s%[1]s'. "+
			"3. Publish the ports again.", name, note, flags)
	}
	return fmt.Sprintf("Replace the network, on a manager. %[2]s"+
		"1. Run 'miniswarm network create -d overlay %[3]sNEW'. "+
		"2. Run 'miniswarm service update --network-add NEW SERVICE' for each service on the network, "+
		"then the same with '--network-rm %[1]s'. 3. Run 'miniswarm network rm %[1]s'.", name, note, flags)
}

// LocalSubnets compares the networks of this node with the routes, addresses and DNS servers that it has now.
func LocalSubnets(mesh *ingress.Mesh) (out []problems.Finding) {
	overlaps, err := mesh.Overlaps()
	if err != nil {
		return []problems.Finding{problems.Warn(checkSubnets,
			"Make sure that the daemon runs as root. If this persists, compare 'ip route' on this machine with the "+
				"subnets that 'miniswarm network inspect NETWORK' shows on a manager.",
			"could not check whether networks overlap with this machine's routes: %v", err)}
	}
	for _, e := range overlaps {
		finding := problems.Warn
		if e.With.Essential() {
			finding = problems.Fail
		}
		out = append(out, finding(checkSubnets, moveNetwork(e.Network, e.Ingress, avoidsRoutes, ""), "%v", e))
	}
	if len(out) == 0 {
		out = append(out, problems.Pass(checkSubnets, "no network overlaps with this machine's routes or DNS servers"))
	}
	return out
}

// Subnets finds networks that are almost full, and the overlaps that nodes do not find themselves: with networks that
// they do not have yet, and those of nodes of the first release.
func Subnets(snap *cluster.Snapshot) (out []problems.Finding) {
	ranges := map[*cluster.Node][]hostrange.Range{}
	for n := range snap.Nodes() {
		ranges[n] = hostrange.Of(n)
	}
	used := usedAddresses(snap)
	for net := range snap.Networks() {
		if net.Local() || net.IPAMOptions == nil || len(net.IPAMOptions.Configs) == 0 {
			continue
		}
		subnet, err := netip.ParsePrefix(net.IPAMOptions.Configs[0].Subnet)
		if err != nil || !subnet.Addr().Is4() {
			continue
		}
		hint := moveNetwork(net.Spec.Name, net.Spec.Ingress, avoidsRoutes, "")
		for n := range snap.Nodes() {
			found := hostrange.Overlapping(ranges[n], subnet)
			if len(found) > 0 && (n.Attachments[net.ID] == "" || !hostrange.Reported(n)) {
				out = append(out, problems.Warn(checkSubnets, hint, "subnet %v of network %s overlaps with %v of node %s",
					subnet, net.Spec.Name, found[0], n.Name()))
				break
			}
		}
		const reserved = 3 // the first address, the last one and the gateway
		if size := int64(1)<<(32-subnet.Bits()) - reserved; used[net.ID] > size*9/10 {
			larger := fmt.Sprintf("SUBNET is a range larger than %v that no network or machine uses "+
				"(for example 10.128.0.0/%d). ", subnet, subnet.Bits()-2)
			out = append(out, problems.Warn(checkSubnets,
				moveNetwork(net.Spec.Name, net.Spec.Ingress, larger, "--subnet SUBNET "),
				"network %s uses %d of its %d addresses", net.Spec.Name, used[net.ID], size))
		}
	}
	return out
}

// usedAddresses counts the addresses of nodes, services and tasks, by network id.
func usedAddresses(snap *cluster.Snapshot) map[string]int64 {
	used := map[string]int64{}
	for n := range snap.Nodes() {
		for id := range n.Attachments {
			used[id]++
		}
	}
	for s := range snap.Services() {
		for _, vip := range s.Endpoint.VirtualIPs {
			used[vip.NetworkID]++
		}
	}
	for t := range snap.Tasks() {
		for _, a := range t.NetworksAttachments {
			if !cluster.Terminal(t.Status.State) {
				used[a.Network.ID] += int64(len(a.Addresses))
			}
		}
	}
	return used
}
