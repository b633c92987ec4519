package docker

import (
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/resolvconf"
)

const resolvConfPath = "/etc/resolv.conf"

// HidesInternalNames reports whether an engine of that version forwards no DNS question of a container whose networks
// are all internal, not even to a server on those networks. That began with the fix of CVE-2024-29018.
func HidesInternalNames(engineVersion string) bool {
	var major, minor, patch int
	if _, err := fmt.Sscanf(engineVersion, "%d.%d.%d", &major, &minor, &patch); err != nil {
		return false
	}
	return major == 23 && patch >= 11 || major == 25 && patch >= 5 || major == 26 && (minor == 0 || patch < 3)
}

// onlyInternal reports whether a task has networks, and all of them are internal.
func onlyInternal(attachments []swarm.NetworkAttachment) bool {
	return len(attachments) > 0 &&
		!slices.ContainsFunc(attachments, func(a swarm.NetworkAttachment) bool { return !a.Network.Spec.Internal })
}

// adaptDNS makes sure that the container's questions reach the node's name server. Where the engine would not forward
// them, the container gets a resolv.conf that names that server instead of the engine's resolver.
func (c *Controller) adaptDNS(want *Container, n Node) {
	if !n.Resolver.IsValid() || len(want.Networks) == 0 {
		return
	}
	host := &want.Host
	host.DNSOptions = resolvconf.Local().ContainerOptions(host.DNSOptions)
	hasOwn := slices.ContainsFunc(host.Mounts, func(m mount.Mount) bool { return path.Clean(m.Target) == resolvConfPath })
	if hasOwn || c.rt.Files == nil || !onlyInternal(c.task.NetworksAttachments) ||
		!HidesInternalNames(n.Description.Engine.EngineVersion) {
		return
	}
	text := fmt.Sprintf("nameserver %v\noptions %s\n", n.Resolver, strings.Join(host.DNSOptions, " "))
	if search := strings.Fields(strings.Join(host.DNSSearch, " ")); len(search) > 0 {
		text += "search " + strings.Join(search, " ") + "\n"
	}
	file := File{Name: "resolv.conf", Data: []byte(text), Mode: 0o444}
	c.extraFiles = []File{file}
	host.Mounts = append(host.Mounts, mount.Mount{
		Type:     mount.TypeBind,
		Source:   filepath.Join(c.rt.Files.Dir(), c.task.ID, file.Name),
		Target:   resolvConfPath,
		ReadOnly: true,
	})
}
