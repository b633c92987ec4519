package readiness

import (
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// A published HTTP port is checked like a domain, in the form of a [cluster.PortSite]. Only 'miniswarm stack deploy'
// marks ports as HTTP, so the services of Docker's commands get no requests.

// HTTPWord returns the item of [LabelExpose] that marks a container port as HTTP. Versions before 0.9 skip it, whereas
// a label of its own would make them refuse a deploy key's changes.
func HTTPWord(port uint32) string { return strconv.Itoa(int(port)) + "/http" }

// ProbesPorts reports whether a node can probe the HTTP ports of its tasks now. n may be nil.
func ProbesPorts(n *cluster.Node) bool {
	return n != nil && n.Status.State == swarm.NodeStateReady && !n.NoDataPlane && !n.TooOld()
}

// Sites returns the domains and the published HTTP ports of a service.
func Sites(spec *swarm.ServiceSpec) []cluster.Domain {
	return slices.Concat(domain.Of(spec), HTTPPorts(spec))
}

// HTTPPorts returns the published HTTP ports of a service.
func HTTPPorts(spec *swarm.ServiceSpec) (sites []cluster.Domain) {
	if spec.EndpointSpec == nil || spec.Mode.ReplicatedJob != nil || spec.Mode.GlobalJob != nil {
		return nil
	}
	for _, p := range spec.EndpointSpec.Ports {
		if !isHTTP(spec.Labels, p) {
			continue
		}
		if site := cluster.PortSite(spec.Name, uint16(p.TargetPort)); !slices.Contains(sites, site) {
			sites = append(sites, site)
		}
	}
	const maxPorts = 16 // each gets its own requests
	return sites[:min(len(sites), maxPorts)]
}

func isHTTP(labels map[string]string, p swarm.PortConfig) bool {
	isMarked := slices.Contains(strings.Split(labels[LabelExpose], ","), HTTPWord(p.TargetPort))
	return isMarked && cluster.Transport(p) == swarm.PortConfigProtocolTCP
}

// httpPortsOf returns the published ports of a task that the labels mark as HTTP.
func httpPortsOf(t *cluster.Task, labels map[string]string) []cluster.Domain {
	if t.Endpoint == nil {
		return nil
	}
	annotations := swarm.Annotations{Name: t.ServiceAnnotations.Name, Labels: labels}
	return HTTPPorts(&swarm.ServiceSpec{Annotations: annotations, EndpointSpec: &t.Endpoint.Spec})
}

// observedPorts returns the HTTP ports at which a running task is probed. The service's labels decide, because a change
// of app_protocol replaces no task. If an update brings a new port, those that it may inherit from count too.
func observedPorts(snap *cluster.Snapshot, svc *cluster.Service, t *cluster.Task) []cluster.Domain {
	if settings.ReadyTimeoutOf(svc.Spec.Labels) == 0 || !ProbesPorts(snap.Node(t.NodeID)) {
		return nil
	}
	kept := httpPortsOf(t, svc.Spec.Labels)
	if len(kept) == len(HTTPPorts(&svc.Spec)) || svc.PreviousSpec == nil {
		return kept
	}
	return slices.Concat(kept, httpPortsOf(t, svc.PreviousSpec.Labels), httpPortsOf(t, t.ServiceAnnotations.Labels))
}
