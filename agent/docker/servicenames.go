package docker

import (
	"context"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/agent/docker/internal/bridges"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/network/nodenetwork"
)

// noContainer is the target of links that lead nowhere. A container's name cannot begin with a hyphen.
const noContainer = "-"

// forwardServiceNames makes the engine's resolver forward the names of services to the node's DNS server. Otherwise
// it resolves the host name of a local container to that container's address, which the next release changes.
//
// The engine does not look up the alias of a link among a network's containers, and forwards it if the link's target
// does not exist (Sandbox.resolveName in libnetwork). The links of a running container cannot be changed, so this
// covers the names that exist now.
func (l *launch) forwardServiceNames(context.Context) error {
	if !l.node.Resolver.IsValid() || l.rt.ServiceNames == nil {
		return nil
	}
	membership := nodenetwork.Of(&l.task.Spec)
	names := strings.Fields(l.task.ServiceAnnotations.Labels[nodenetwork.LabelPeers])
	for _, a := range l.task.NetworksAttachments {
		for _, name := range l.rt.ServiceNames(a.Network.ID) {
			names = append(names, name, strings.ToLower(name)) // links are case-sensitive
		}
	}
	names = append(names, l.want.Config.Hostname)
	names = slices.DeleteFunc(names, func(name string) bool { return name == "" || strings.Contains(name, ":") })
	slices.Sort(names)
	names = slices.Compact(names)
	forwardOn := func(network string, isIngress bool) {
		i := slices.IndexFunc(l.want.Networks, func(to engineclient.Connection) bool { return to.Network == network })
		if i < 0 {
			return
		}
		endpoint := &l.want.Networks[i].Endpoint
		for _, name := range names {
			// The container's own name stays its own address, also for programs that do not read /etc/hosts.
			if isIngress || !strings.EqualFold(name, l.want.Config.Hostname) {
				endpoint.Links = append(endpoint.Links, noContainer+":"+name)
			}
		}
	}
	for _, a := range l.task.NetworksAttachments {
		if !bridges.IsLocal(a.Network) {
			forwardOn(l.networks[a.Network.ID], isIngress(a))
		}
	}
	for _, network := range membership.Names() { // another project there may have a "db" too
		forwardOn(network, false)
	}
	return nil
}
