package cluster

// LabelMaybeInit is a label of a service in a stack, with the value "true". Its Compose file has no restart policy for
// it, and does not show that it is a server. The node then reports whether a task has finished like an init service,
// which does some setup and exits with 0. Such a task is not restarted. Unlike a restart policy, the label replaces no
// task, and an older node errs on the side of restarting.
const LabelMaybeInit = "io.miniswarm.maybe-init"
