package dispatcher

import (
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/domain"
)

// serviceDomains has the domains of one version of a service, and the ports at which its replicas serve them.
type serviceDomains struct {
	obj  *cluster.Service
	list []cluster.Domain
	// own has the result of otherPorts by the spec version of a task.
	own map[uint64][]cluster.Domain
}

func domainsOf(s *cluster.Service) serviceDomains {
	return serviceDomains{obj: s, list: domain.Of(&s.Spec)}
}

// addPorts completes the entry of a task's replica.
func (d *serviceDomains) addPorts(b *protocol.Backend, t *cluster.Task) {
	if len(d.list) == 0 {
		return
	}
	_, exposed := protocol.CutExposedPorts(t.Status.Message)
	own, known := d.own[t.SpecVersion.Index]
	if !known {
		if own = d.otherPorts(t); d.own == nil {
			d.own = map[uint64][]cluster.Domain{}
		}
		d.own[t.SpecVersion.Index] = own
	}
	b.ExposedPort, b.OwnDomains = exposed.Only(), own
}

// otherPorts returns the domains that a task serves at another port than the spec names. A new port alone holds for all
// replicas at once. A port that comes with a new image or command holds only for the replicas that have these.
func (d *serviceDomains) otherPorts(t *cluster.Task) []cluster.Domain {
	if outdated, _ := t.Differs(d.obj); !outdated {
		return nil
	}
	labels := t.ServiceAnnotations.Labels
	if previous := d.obj.PreviousSpec; previous != nil { // its port may be newer than the task
		before := &cluster.Service{}
		before.Spec = *previous
		if outdated, _ := t.Differs(before); !outdated {
			labels = previous.Labels
		}
	}
	was := domain.InLabels(labels)
	var own []cluster.Domain
	for _, now := range d.list {
		if i := slices.IndexFunc(was, now.SameRoute); i >= 0 && was[i].Port != now.Port {
			own = append(own, was[i])
		}
	}
	return own
}
