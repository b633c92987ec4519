package cluster

// LabelPlacementGroup is a label of a service in a stack. It names, as JSON, the service's placement group: the
// services with which it shares a node. A deployment derives it from the Compose files.
const LabelPlacementGroup = "io.miniswarm.placement-group"
