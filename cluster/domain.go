package cluster

import (
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/swarm"
)

// LabelDomain is a label of a service. It lists its domains as NAME[/PATH][:PORT].
const LabelDomain = "miniswarm.domain"

// Domain is a host name, or a part of its paths, whose requests the proxy sends to a service.
type Domain struct {
	// Name is in lower case and in ASCII, without a final dot.
	Name string
	// Path is empty for all paths. Otherwise it begins with a slash and does not end with one.
	Path string `json:",omitempty"`
	// Port is the port of the replicas, 0 for the only one that their image exposes.
	Port uint16 `json:",omitempty"`
}

// String returns the domain as users write it: NAME[/PATH][:PORT].
func (d Domain) String() string {
	if d.Port == 0 {
		return d.Name + d.Path
	}
	return d.Name + d.Path + ":" + strconv.Itoa(int(d.Port))
}

// URL returns the address that clients open.
func (d Domain) URL() string {
	if d.IsPort() {
		return PortScheme + d.Name
	}
	return "https://" + d.Name + d.Path
}

// PortScheme begins the URL of a [PortSite], and of no domain.
const PortScheme = "http://"

// PortSite returns what stands for a published HTTP port in baselines and domain checks. port is the container's. The
// name is SERVICE:PORT, which no domain can have.
func PortSite(service string, port uint16) Domain {
	return Domain{Name: service + ":" + strconv.Itoa(int(port)), Port: port}
}

// IsPort reports whether d is a [PortSite].
func (d Domain) IsPort() bool { return strings.Contains(d.Name, ":") }

// PortService returns the name of the service of a [PortSite].
func (d Domain) PortService() string {
	service, _, _ := strings.Cut(d.Name, ":")
	return service
}

// SameRoute reports whether two domains get the same requests.
func (d Domain) SameRoute(other Domain) bool { return d.Name == other.Name && d.Path == other.Path }

// HasDomain reports whether the labels of a service, or their copy in a task, list a domain.
func HasDomain(labels map[string]string) bool { return strings.TrimSpace(labels[LabelDomain]) != "" }

// NeedsIngress reports whether the task gets an address on the ingress network: its service had a domain or a port on
// the routing mesh when the task was created.
func (t *Task) NeedsIngress() bool {
	onMesh := func(p swarm.PortConfig) bool { return p.PublishMode != swarm.PortConfigPublishModeHost }
	return HasDomain(t.ServiceAnnotations.Labels) || t.Endpoint != nil &&
		(slices.ContainsFunc(t.Endpoint.Ports, onMesh) || slices.ContainsFunc(t.Endpoint.Spec.Ports, onMesh))
}
