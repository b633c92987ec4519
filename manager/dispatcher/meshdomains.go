package dispatcher

import (
	"cmp"
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/rollout/errorrate"
	"github.com/miniswarm/miniswarm/internal/rollout/readiness"
)

// This file adds a service's domains to its entry in the routing table, and to each backend (replica) the container
// ports at which the reverse proxies reach it. Restricted domains have their ports in a separate field, GuardedPorts,
// so that an older node, which would not enforce the restrictions, finds no replica for them.

// serviceDomains has the domains of one version of a service, and the ports at which its replicas serve them.
type serviceDomains struct {
	obj  *cluster.Service
	list []cluster.Domain
	// restricted is set if the domains have basic auth or an IP allowlist; see protocol.MeshService.Guarded.
	restricted bool
	// own has the result of otherPorts by the spec version of a task.
	own map[uint64][]cluster.Domain
}

func domainsOf(s *cluster.Service) serviceDomains {
	return serviceDomains{obj: s, list: domain.Of(&s.Spec), restricted: cluster.HasRestrictedDomain(s.Spec.Labels)}
}

// addDomains adds the domains to the service's routing table entry.
func (d *serviceDomains) addDomains(s *protocol.MeshService) {
	s.ComparesVersions = len(d.list) > 0 && errorrate.IsEvaluated(&d.obj.Service) && errorrate.IsSet(&d.obj.Spec)
	if s.Domains, s.Guarded = d.list, d.restricted; d.restricted {
		s.Domains = nil
		for _, listed := range d.list {
			s.Domains = append(s.Domains, domain.Route(listed))
		}
	}
}

// addPorts adds the ports at which a task serves the domains to its routing table entry, and whether it is on trial.
func (d *serviceDomains) addPorts(b *protocol.Backend, t *cluster.Task) {
	if len(d.list) == 0 {
		return
	}
	b.OnTrial = t.Running() && errorrate.ByDefault(&d.obj.Service) && !readiness.IsOutdated(t, d.obj)
	exposed := protocol.ExposedPortsOf(t)
	own, known := d.own[t.SpecVersion.Index]
	if !known {
		if own = d.otherPorts(t, exposed); d.own == nil {
			d.own = map[uint64][]cluster.Domain{}
		}
		d.own[t.SpecVersion.Index] = own
	}
	b.ExposedPort, b.OwnDomains = exposed.Only(), own
	if d.restricted {
		for _, listed := range d.list {
			b.GuardedPorts = append(b.GuardedPorts, b.DomainPort(listed))
		}
		b.ExposedPort, b.OwnDomains = 0, nil
	}
}

// otherPorts returns the domains that a task serves at a different port than the current spec says. If an update
// changes only the port, all replicas use the new port at once. If it also changes the image or command, outdated
// replicas keep their old port.
func (d *serviceDomains) otherPorts(t *cluster.Task, exposed protocol.ExposedPorts) []cluster.Domain {
	if outdated, _ := t.Differs(d.obj); !outdated {
		return nil
	}
	labels, certain := t.ServiceAnnotations.Labels, false
	if previous := d.obj.PreviousSpec; previous != nil { // its port may be newer than the task
		before := &cluster.Service{}
		before.Spec = *previous
		if outdated, _ := t.Differs(before); !outdated {
			labels, certain = previous.Labels, true
		}
	}
	was := domain.InLabels(labels)
	var own []cluster.Domain
	for _, now := range d.list {
		i := slices.IndexFunc(was, now.SameRoute)
		if i < 0 || was[i].Port == now.Port {
			continue
		}
		// The task's labels may have a wrong port that was corrected two updates ago, so its exposed ports decide.
		old, next := cmp.Or(was[i].Port, exposed.Only()), cmp.Or(now.Port, exposed.Only())
		if certain || slices.Contains(exposed, old) || !slices.Contains(exposed, next) {
			own = append(own, was[i])
		}
	}
	return own
}
