package cluster

// LabelStore is a label of a service. It names the replicated store of which the service is a member, or is "off". A
// replicated store is a group of services that replicate one database, such as etcd1, etcd2 and etcd3. They must not
// all stop at once.
const LabelStore = "miniswarm.store"
