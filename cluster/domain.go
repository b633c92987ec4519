package cluster

// FeatureDomains is needed to give a service a domain, and to store certificates.
var FeatureDomains = Feature{2, "a domain"}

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
