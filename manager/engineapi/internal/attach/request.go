package attach

import (
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/network"

	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/network/resolvconf"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/rewrite"
)

// containerRequest is the body of POST /containers/create, with its network settings decoded. It is rewritten before
// Docker Engine gets it: each cluster network is replaced by its local part, the engine network that implements it on
// this node, with the address that the managers have allocated (an Attachment).
type containerRequest struct {
	all, host, networking rewrite.Object
	endpoints             map[string]rewrite.Object // by network
	mode                  string
	dns                   []string
}

func readContainer(body []byte) (*containerRequest, error) {
	c := &containerRequest{}
	if err := json.Unmarshal(body, &c.all); err != nil {
		return nil, err
	}
	c.host, c.networking = c.all.Child("HostConfig"), c.all.Child("NetworkingConfig")
	err := errors.Join(c.host.Read("NetworkMode", &c.mode), c.host.Read("Dns", &c.dns),
		c.networking.Read("EndpointsConfig", &c.endpoints))
	if c.endpoints == nil {
		c.endpoints = map[string]rewrite.Object{}
	}
	return c, err
}

// networks returns the networks of the container. The network of the network mode comes first.
func (c *containerRequest) networks() []string {
	refs := slices.Sorted(maps.Keys(c.endpoints))
	if c.mode == "" {
		return refs
	}
	return append([]string{c.mode}, slices.DeleteFunc(refs, func(ref string) bool { return ref == c.mode })...)
}

// endpoint returns the settings for a network.
func (c *containerRequest) endpoint(ref string) (e network.EndpointSettings) {
	if raw, err := json.Marshal(c.endpoints[ref]); err == nil {
		_ = json.Unmarshal(raw, &e)
	}
	return e
}

// names returns the container's DNS names on a network.
func (c *containerRequest) names(name, ref string) []string {
	var hostname string
	_ = c.all.Read("Hostname", &hostname) // the engine refuses anything but text
	return withHostname(append(containerName(name), c.endpoint(ref).Aliases...), hostname)
}

// replaceNetwork replaces the cluster network that ref names by its local part.
func (c *containerRequest) replaceNetwork(ref string, at *Attachment) {
	e := c.endpoints[ref]
	if e == nil {
		e = rewrite.Object{}
	}
	setAddress(e, at)
	delete(c.endpoints, ref)
	c.endpoints[at.Network] = e
	if c.mode == ref {
		c.mode = at.Network
		c.host.Set("NetworkMode", at.Network)
	}
	if len(c.dns) == 0 && at.Resolver.IsValid() {
		c.dns = []string{at.Resolver.String()}
		c.host.Set("Dns", c.dns)
		var options []string
		if c.host.Read("DnsOptions", &options) == nil { // the engine refuses anything else
			c.host.Set("DnsOptions", resolvconf.Local().ContainerOptions(options))
		}
	}
}

func (c *containerRequest) encode() ([]byte, error) {
	c.networking.Set("EndpointsConfig", c.endpoints)
	c.all.Set("HostConfig", c.host)
	c.all.Set("NetworkingConfig", c.networking)
	return json.Marshal(c.all)
}

// containerName returns a container's name as the first of its names on networks, or nothing if it has no name.
func containerName(name string) []string {
	if name = strings.TrimPrefix(name, "/"); name == "" {
		return nil
	}
	return []string{name}
}

// withHostname adds the host name that a user has given to a container to its names, as engines from 25 on do.
func withHostname(names []string, hostname string) []string {
	if hostname == "" || slices.Contains(names, hostname) {
		return names
	}
	return append(names, hostname)
}

// setAddress makes the settings of an endpoint ask for the allocated address.
func setAddress(o rewrite.Object, at *Attachment) {
	// Tools that recreate a container send the id that they were shown, which the engine does not know.
	o.Delete("NetworkID")
	ipam := o.Child("IPAMConfig")
	ipam.Set("IPv4Address", at.Address.String())
	if at.Address6.IsValid() {
		ipam.Set("IPv6Address", at.Address6.String())
	}
	o.Set("IPAMConfig", ipam)
}

// requestedAddress returns the address that an endpoint asks for, or "" for any. One address decides the other.
func requestedAddress(e network.EndpointSettings) string {
	if e.IPAMConfig == nil {
		return ""
	}
	return cmp.Or(e.IPAMConfig.IPv4Address, e.IPAMConfig.IPv6Address)
}

// checkAddress6 refuses an endpoint that asks for two addresses which do not belong together.
func checkAddress6(e network.EndpointSettings, at *Attachment) error {
	if e.IPAMConfig == nil || e.IPAMConfig.IPv6Address == "" || !at.Address6.IsValid() {
		return nil
	}
	if requested, _ := netip.ParseAddr(e.IPAMConfig.IPv6Address); requested != at.Address6 {
		return apierror.BadRequest("the IPv6 address is derived from the IPv4 address: %s gets %s; "+
			"give only one of --ip and --ip6", at.Address, at.Address6)
	}
	return nil
}
