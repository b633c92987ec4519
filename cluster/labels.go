package cluster

// Settings and state that Docker's types have no field for are labels. Every client can read and write labels, and
// managers of every version can store them.

// Labels of a service.
const (
	// LabelSchedule makes a job run at the times of a cron expression.
	LabelSchedule = "miniswarm.schedule"
	// LabelScheduleTimezone is the time zone of LabelSchedule, such as "Europe/Berlin". The default is UTC.
	LabelScheduleTimezone = "miniswarm.schedule.timezone"
	// LabelScheduleOverlap says what happens when a run is due while the last one is still going: "skip" (the
	// default), "queue" or "replace".
	LabelScheduleOverlap = "miniswarm.schedule.overlap"
	// LabelStayWithVolumes is "false" if replicas may leave the node that has their local volumes.
	LabelStayWithVolumes = "miniswarm.stay-with-volumes"
	// LabelBalance says how connections are divided among the replicas: "round-robin" (the default) or "source".
	LabelBalance = "miniswarm.balance"
)

// LabelSocket is a label of a service's containers. It says what a mount of /var/run/docker.sock leads to: "cluster"
// (the default) is the daemon's socket, "engine" that of the Docker Engine, and "discover" one that only lists what
// proxies and monitors look for.
const LabelSocket = "miniswarm.socket"

// LabelStack is the label by which Docker's tools group objects into a stack. It has the stack's name.
const LabelStack = "com.docker.stack.namespace"

// Labels of the cluster.
const (
	// LabelRebalance is "auto" if the leader rebalances the cluster by itself, otherwise "off" or missing.
	LabelRebalance = "miniswarm.rebalance"
	// LabelRebalanceAfter is how long no node must have changed before an automatic rebalance, such as "5m".
	LabelRebalanceAfter = "miniswarm.rebalance.after"
)

// Labels of a task. Managers write them.
const (
	// LabelVolumeNode is the id of the node that has the local volumes of the task's slot.
	LabelVolumeNode = "miniswarm.volume-node"
	// LabelMoveTo is the id of the node to which a rebalance moves this task's replica.
	LabelMoveTo = "miniswarm.move-to"
	// LabelMoveError takes the place of LabelMoveTo if the move was canceled. It has the reason.
	LabelMoveError = "miniswarm.move-error"
	// LabelMovedTo is the id of the node for which a rebalance created this task.
	LabelMovedTo = "miniswarm.moved-to"
	// LabelOwnVolumes has, with commas, the task's volumes that are in [Cluster.VolumeOwners]. It is not stored: the
	// leader adds it for the node, which alone knows what is behind these names.
	LabelOwnVolumes = "miniswarm.own-volumes"
	// LabelExternalVolumes has, with commas, the volumes that the node must not create. It is not stored either.
	LabelExternalVolumes = "miniswarm.external-volumes"
)
