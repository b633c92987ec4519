package specs

import (
	"net/netip"
	"reflect"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/api/httpapi"
)

// Clients of Docker 29 decode DNS servers as addresses. A single other value makes them fail to list any service or
// task. Earlier versions of miniswarm have stored such values.

func isNoAddress(text string) bool {
	return new(netip.Addr).UnmarshalText([]byte(text)) != nil
}

func nameserversOf(c *swarm.ContainerSpec) []string {
	if c == nil || c.DNSConfig == nil {
		return nil
	}
	return c.DNSConfig.Nameservers
}

// validateNameservers refuses a DNS server that is not an IP address.
func validateNameservers(c *swarm.ContainerSpec) error {
	for _, server := range nameserversOf(c) {
		if isNoAddress(server) {
			return httpapi.InvalidArgumentf("ContainerSpec: the DNS server %q is not an IP address: "+
				"write one without a port, as in 192.0.2.53", server)
		}
	}
	return nil
}

// WithValidNameservers returns a task's specification without the DNS servers that are not IP addresses.
func WithValidNameservers(t swarm.TaskSpec) swarm.TaskSpec {
	if servers := nameserversOf(t.ContainerSpec); slices.ContainsFunc(servers, isNoAddress) {
		return withNameservers(t, slices.DeleteFunc(slices.Clone(servers), isNoAddress))
	}
	return t
}

// keepHiddenNameservers keeps the stored DNS servers in an update that scales, and has sent back those that clients
// see. Otherwise scaling would replace the tasks. Any other update removes the hidden ones.
func keepHiddenNameservers(next *swarm.ServiceSpec, stored swarm.ServiceSpec) {
	all := nameserversOf(stored.TaskTemplate.ContainerSpec)
	if slices.ContainsFunc(all, isNoAddress) && !reflect.DeepEqual(next.Mode, stored.Mode) {
		c, seen := next.TaskTemplate.ContainerSpec, WithValidNameservers(stored.TaskTemplate).ContainerSpec
		if c.DNSConfig != nil && slices.Equal(nameserversOf(c), nameserversOf(seen)) {
			next.TaskTemplate = withNameservers(next.TaskTemplate, all)
		}
	}
}

func withNameservers(t swarm.TaskSpec, servers []string) swarm.TaskSpec {
	t.ContainerSpec = new(*t.ContainerSpec)
	t.ContainerSpec.DNSConfig = new(*t.ContainerSpec.DNSConfig)
	t.ContainerSpec.DNSConfig.Nameservers = servers
	return t
}
