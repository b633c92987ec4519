package docker

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent/docker/internal/bridges"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

// The engine's /etc/hosts gives a container's name every address of the container, in random order. A program that
// listens on its own name, or announces it, must not get the ingress address, so the agent writes that file instead.

const (
	hostsName = "hosts"
	hostsPath = "/etc/" + hostsName

	hostsIPv4 = "127.0.0.1\tlocalhost\n"
	hostsIPv6 = "::1\tlocalhost ip6-localhost ip6-loopback\nfe00::\tip6-localnet\nff00::\tip6-mcastprefix\n" +
		"ff02::1\tip6-allnodes\nff02::2\tip6-allrouters\n"
)

func isIngress(a swarm.NetworkAttachment) bool { return a.Network.Spec.Ingress }

func hasMount(c *engineclient.Container, target string) bool {
	return slices.ContainsFunc(c.Host.Mounts, func(m mount.Mount) bool { return path.Clean(m.Target) == target })
}

// ownAddresses returns the task's IPv4 addresses on overlay networks other than ingress.
func ownAddresses(t *cluster.Task) (all []netip.Addr) {
	for _, a := range t.NetworksAttachments {
		if addr := bridges.AddressOf(a); addr.IsValid() && !isIngress(a) {
			all = append(all, addr)
		}
	}
	return all
}

// createWithHosts creates the container, with a hosts file of the agent if it needs one. The file is empty until
// fillHosts, because the default host name comes from the container's id.
func (c *Controller) createWithHosts(ctx context.Context, want *engineclient.Container, n Node) error {
	if c.rt.Hosts == nil || !c.hasIngressAndOwnAddress(want, n) || hasMount(want, hostsPath) {
		return c.create(ctx, want)
	}
	info, err := c.rt.info.get(ctx, c.rt.Engine, c.rt.Watcher.Epoch())
	if err != nil {
		return err
	}
	// The engine's API does not tell the address of host-gateway. In a user namespace, runc before 1.1 cannot mount
	// from a directory that only root may enter.
	isGateway := func(extra string) bool { return strings.HasSuffix(extra, ":host-gateway") }
	if !slices.ContainsFunc(want.Host.ExtraHosts, isGateway) && !engineclient.HasSecurityOption(info, "userns") {
		source := filepath.Join(c.rt.Hosts.Dir(), c.task.ID, hostsName)
		if err := c.rt.Hosts.MakeEmpty(c.task.ID, []string{source}); err != nil {
			return fmt.Errorf("create the container's %s: %w", hostsPath, err)
		}
		with := *want
		with.Host.Mounts = append(slices.Clip(want.Host.Mounts),
			mount.Mount{Type: mount.TypeBind, Source: source, Target: hostsPath, ReadOnly: want.Host.ReadonlyRootfs})
		// A confined engine, such as a snap, does not see the file. It has no error code for that.
		if err := c.create(ctx, &with); err == nil || !strings.Contains(err.Error(), source) {
			return err
		}
	}
	if name := want.Config.Hostname; name != "" { // in the engine's file, extra hosts come before the own addresses
		want.Host.ExtraHosts = append(want.Host.ExtraHosts, name+":"+ownAddresses(c.task)[0].String())
	}
	return c.create(ctx, want)
}

// hasIngressAndOwnAddress reports whether the container gets fixed addresses both on the ingress network and on another
// overlay network. Only then is there a better address for its host name than the ingress address.
func (c *Controller) hasIngressAndOwnAddress(want *engineclient.Container, n Node) bool {
	if !n.FixedAddresses || len(want.Networks) == 0 {
		return false
	}
	return len(ownAddresses(c.task)) > 0 && slices.ContainsFunc(c.task.NetworksAttachments, isIngress)
}

// prepareHosts fills the file right after the creation, because after a downgrade an older agent starts the container.
func (c *Controller) prepareHosts(ctx context.Context) error {
	if c.rt.Hosts == nil || !c.rt.Hosts.exist(c.task.ID) {
		return nil
	}
	have, err := c.inspect(ctx)
	if err != nil || have.State.Running {
		return err
	}
	return c.fillHosts(ctx, have)
}

// fillHosts writes the hosts file of a container that has not been started, if it has one of the agent.
func (c *Controller) fillHosts(ctx context.Context, have container.InspectResponse) error {
	if c.rt.Hosts == nil || !c.rt.Hosts.exist(c.task.ID) {
		return nil
	}
	_, err := os.Stat("/proc/net/if_inet6")
	ipv6 := err == nil && !disablesIPv6(c.task)
	// The file keeps the agent as its owner, which is root except in the simulator.
	file := File{Name: hostsName, Data: hostsText(c.task, have, ipv6), Mode: 0o644, UID: os.Geteuid(), GID: os.Getegid()}
	if err := c.writeFiles(ctx, c.rt.Hosts, []File{file}); err != nil {
		return fmt.Errorf("write the container's %s: %w", hostsPath, err)
	}
	return nil
}

// hostsText returns what the engine would write, without the ingress address and in the order of the task's networks.
func hostsText(t *cluster.Task, have container.InspectResponse, ipv6 bool) []byte {
	text := []byte(hostsIPv4)
	if ipv6 {
		text = append(text, hostsIPv6...)
	}
	for _, extra := range extraHosts(t.Spec.ContainerSpec.Hosts) {
		name, addr, _ := strings.Cut(extra, ":")
		text = fmt.Appendf(text, "%s\t%s\n", addr, name)
	}
	names := have.Config.Hostname
	if short, _, dotted := strings.Cut(names, "."); dotted {
		names += " " + short
	}
	for _, addr := range ownAddresses(t) {
		text = fmt.Appendf(text, "%s\t%s\n", addr, names)
		if six := requestedIPv6(have, addr); ipv6 && six != "" {
			text = fmt.Appendf(text, "%s\t%s\n", six, names)
		}
	}
	return text
}

// requestedIPv6 returns the IPv6 address that a container was created with beside an IPv4 address, or "".
func requestedIPv6(have container.InspectResponse, beside netip.Addr) string {
	if have.NetworkSettings == nil {
		return ""
	}
	for _, e := range have.NetworkSettings.Networks {
		if e != nil && e.IPAMConfig != nil && e.IPAMConfig.IPv4Address == beside.String() {
			return e.IPAMConfig.IPv6Address
		}
	}
	return ""
}
