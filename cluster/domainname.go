package cluster

// LabelDomainname is a label of containers with Compose's key domainname, for which a spec has no field. It completes
// the container's own host name, and is no name in the cluster's DNS.
const LabelDomainname = "io.miniswarm.domainname"

// FeatureDomainname is needed of nodes that run a container with [LabelDomainname]. Older ones would ignore it.
var FeatureDomainname = Feature{Level: 10, Name: "domainname"}
