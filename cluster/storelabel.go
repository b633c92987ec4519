package cluster

// LabelStore is a label of a service. It names the replicated store of which the service is a member, or is "off". A
// replicated store is a group of services that replicate one database, such as etcd1, etcd2 and etcd3. They must not
// all stop at once.
const LabelStore = "miniswarm.store"

// featureStoreLabel is needed of managers: an older leader would stop the members together. Any node can run them.
var featureStoreLabel = Feature{Level: 6, Name: "the label " + LabelStore}
