package admit

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/https/restriction"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// This file authorizes a deploy key's networks, and the DNS names of its services, which must not impersonate those of
// other stacks. Each check returns a denial, or nil if it allows the change.

func isNoNetwork(o cluster.Object) bool {
	n, ok := o.(*cluster.Network)
	return ok && reflect.DeepEqual(n.Spec, specs.PredefinedNetwork(network.NetworkNone).Spec)
}

// network checks a change of a network.
func (az *authorizer) network(c cluster.Change, n *cluster.Network) *denial {
	if old := az.snap.Network(c.ID); isNoNetwork(n) || old != nil && reflect.DeepEqual(old.Spec, n.Spec) {
		return nil // a removal
	}
	driver, ipam := cmp.Or(n.Spec.DriverConfiguration, &swarm.Driver{}), cmp.Or(n.Spec.IPAMOptions, &swarm.IPAMOptions{})
	f := cmp.Or(
		unlisted("", reflect.ValueOf(n.Spec)),
		checkLabels("Labels", StackOf(n), n.Spec.Labels),
		oneOf("Scope", n.Spec.Scope, specs.ScopeSwarm),
		oneOf("DriverConfiguration.Name", driver.Name, specs.DriverOverlay),
		onlyOptions("DriverConfiguration.Options", driver.Options, "encrypted"),
		oneOf("IPAMOptions.Driver.Name", ipam.Driver.Name, "default"),
		onlyOptions("IPAMOptions.Driver.Options", ipam.Driver.Options),
	)
	if f != nil {
		f.hint = "remove it, or " + deployOnce
	}
	return f
}

// networks checks which networks a service joins, and under which names.
func (az *authorizer) networks(stack string, spec *swarm.ServiceSpec) *denial {
	for i, a := range spec.TaskTemplate.Networks {
		field, n := fmt.Sprintf("TaskTemplate.Networks[%d].Target", i), az.object(cluster.KindNetwork, a.Target)
		if isNoNetwork(n) {
			continue
		}
		if n, ok := n.(*cluster.Network); ok && (n.Local() || n.Spec.Ingress) {
			return notForKeys(field, "the network "+n.Spec.Name)
		}
		if f := foreign(stack, field, cluster.KindNetwork, cmp.Or(annotations(n).Name, a.Target), n); f != nil {
			return f
		}
		// DNS names resolve only on the stack's own networks, so they can mislead only a guest: a service outside the
		// stack that an administrator has attached.
		guest := az.serviceOutside(stack, func(other *swarm.ServiceSpec) bool {
			return slices.ContainsFunc(other.TaskTemplate.Networks, func(b swarm.NetworkAttachmentConfig) bool {
				return b.Target == a.Target
			})
		})
		for _, name := range namesOf(spec) {
			if guest != nil && az.misleads(stack, name.text) {
				return &denial{name.field, fmt.Sprintf("service %s is on the same network, and could mistake the name %q",
					guest.Spec.Name, name.text), "choose another name, or " + deployOnce}
			}
		}
	}
	return nil
}

// ingressName checks the host name of a service on the ingress network, which all stacks share. The engine responds to
// their lookups with it. Aliases do not count there, and the name of a container ends in a random id.
func (az *authorizer) ingressName(stack string, spec *swarm.ServiceSpec) *denial {
	name := containerOf(spec).Hostname
	hasIt := func(s *swarm.ServiceSpec) bool {
		return containerOf(s).Hostname == name && (cluster.HasDomain(s.Labels) || len(restriction.Ports(s)) > 0)
	}
	if name == "" || !hasIt(spec) || az.stackHasUsed(stack, hasIt) {
		return nil
	}
	isOwn := strings.HasPrefix(name, stack+"-") || az.newName(stack, "", name) == nil
	if isOwn && !strings.ContainsAny(name, ".{") && !az.misleads(stack, name) {
		return nil
	}
	return &denial{containerField + "Hostname",
		fmt.Sprintf("with a port or domain, other stacks could mistake the name %q", name),
		"use a new name without dots that begins with " + stack + "-, or " + deployOnce}
}

// hostName is a name under which other containers find a service.
type hostName struct{ field, text string }

func namesOf(spec *swarm.ServiceSpec) []hostName {
	names := []hostName{
		{"Name", spec.Name},
		{"Labels[" + settings.Alias.Label + "]", settings.Alias.Text(spec.Labels)},
		{containerField + "Hostname", containerOf(spec).Hostname},
	}
	for i, a := range spec.TaskTemplate.Networks {
		for _, alias := range a.Aliases {
			names = append(names, hostName{fmt.Sprintf("TaskTemplate.Networks[%d].Aliases", i), alias})
		}
	}
	return slices.DeleteFunc(names, func(n hostName) bool { return n.text == "" })
}

// misleads reports whether a name is new to the stack, and may mean another stack's service or a host outside.
func (az *authorizer) misleads(stack, name string) bool {
	hasIt := func(spec *swarm.ServiceSpec) bool {
		return slices.ContainsFunc(namesOf(spec), func(n hostName) bool { return strings.EqualFold(n.text, name) })
	}
	return !az.stackHasUsed(stack, hasIt) && (strings.ContainsAny(name, ".{") || az.serviceOutside(stack, hasIt) != nil)
}

func containerOf(spec *swarm.ServiceSpec) *swarm.ContainerSpec {
	return cmp.Or(spec.TaskTemplate.ContainerSpec, &swarm.ContainerSpec{})
}
