package docker

import (
	"net/netip"
	"path/filepath"
	"slices"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/network/resolvconf"
)

const resolvConfPath = resolvconf.Path

// onlyInternal reports whether a task has networks, and all of them are internal.
func onlyInternal(attachments []swarm.NetworkAttachment) bool {
	return len(attachments) > 0 &&
		!slices.ContainsFunc(attachments, func(a swarm.NetworkAttachment) bool { return !a.Network.Spec.Internal })
}

// adaptDNS makes sure that the container's queries reach the node's DNS server. Where the engine would not forward
// them, the container gets a resolv.conf that names that server instead of the engine's resolver.
func (c *Controller) adaptDNS(want *engineclient.Container, n Node) {
	if !n.Resolver.IsValid() || len(want.Networks) == 0 {
		return
	}
	host := &want.Host
	host.DNSOptions = resolvconf.Local().ContainerOptions(host.DNSOptions)
	if hasMount(want, resolvConfPath) || c.rt.Files == nil || c.engineForwardsDNS(n) {
		return
	}
	file := File{Name: "resolv.conf", Data: resolvconf.Text(n.Resolver, host.DNSOptions, host.DNSSearch), Mode: 0o444}
	c.extraFiles = []File{file}
	host.Mounts = append(host.Mounts, mount.Mount{
		Type:     mount.TypeBind,
		Source:   filepath.Join(c.rt.Files.Dir(), c.task.ID, file.Name),
		Target:   resolvConfPath,
		ReadOnly: true,
	})
}

// engineForwardsDNS reports whether the engine's resolver forwards the container's queries. Some versions do not if all
// its networks are internal.
func (c *Controller) engineForwardsDNS(n Node) bool {
	if !onlyInternal(c.task.NetworksAttachments) || cluster.HasNodeNetworks(c.task.Spec.ContainerSpec) {
		return true
	}
	return !resolvconf.HidesInternalNames(n.Description.Engine.EngineVersion)
}

// resolver returns the address of the DNS server for a container on these networks. gateways has the node's own
// address on each network. A network that is not internal is preferred, because its DNS server can forward
// queries.
func resolver(attachments []swarm.NetworkAttachment, gateways map[string]netip.Addr) netip.Addr {
	var found netip.Addr
	for _, a := range attachments {
		gateway, ok := gateways[a.Network.ID]
		switch {
		case !ok || a.Network.Spec.Ingress: // the ingress network has no names
		case !a.Network.Spec.Internal:
			return gateway
		case !found.IsValid():
			found = gateway
		}
	}
	return found
}
