package statuscode

// This file lists the status messages of tasks and updates, each with the format that writes it and the pattern that
// recognizes it. The patterns are only for texts that come without details, their machine-readable form:
//
//   - what released versions have stored or send, and what a cluster stores until it has feature level 3;
//   - what commands get through Docker's API;
//   - what engines and registries write.
//
// To reword a text, change it here and add an alternative to its pattern; never remove one. Earlier releases recognize
// only the words that their own patterns have. TestNoNewCodeReadsSentences lists who may match a pattern.

// Messages of tasks. A task that has failed keeps the message of the last state that it reached.
var (
	Started = code("started", `^started$`)
	Evicted = code("task rejected by constraint enforcer", `^task rejected by constraint enforcer$`)
	// InitFinished is the message of a complete task that stays stopped, see [cluster.LabelMaybeInit].
	InitFinished = code("finished as an init service", `^finished as an init service$`)
)

// Errors of tasks that wait. NoSuitableNode is followed by the codes of the scheduler's filters.
var (
	NoAddress      = code("could not find an available IP", `^could not find an available IP`)
	NetworkFull    = code(NoAddress.format+" on network %s", `^could not find an available IP on network ([^,]+)`)
	WaitsForVolume = code("waits for node %s, which has its volume %s: %s", `^waits for node `)
	WaitsForGroup  = code("waits for node %s, which has its %s: %s", `^waits for node \S+, which has its placement group`)
	WaitsForPath   = code(
		"waits for node %s, which has its path %s: the node is %s, and the available nodes lack the path",
		`^waits for node \S+, which has its path `)
	Unmeasured = code("waits until the leader has measured the memory of the running replicas",
		`waits until the leader has measured`)
	NoSuitableNode = code("no suitable node", `^no suitable node`)
)

// Errors of tasks that wait because of their volumes. Only the first one ends without a person.
var (
	VolumeMoving    = code("its volume %s is being moved", `^its volume \S+ is being moved`)
	VolumeUndecided = code("cannot tell where its data is: %s", `^cannot tell where its data is: `)
	VolumeLost      = code("its volume %s was on node %s, which was removed; %s", `^its volume \S+ was on node `)
	VolumeMissing   = code("its volume %s was on node %s, which no longer has it; %s",
		`^its volume \S+ was on node \S+, which no longer has it`) // it also has the code VolumeLost
	VolumeExcluded = code("waits for node %s, which has its volume %s: the node does not meet the constraints; %s",
		`^waits for node .*: the node does not meet the constraints`)
)

// The scheduler's filters. Each takes a number of nodes in words, which Swarm's text for MaxReplicas does not show.
var (
	NotReady    = code("%s not available for new tasks", ` not available for new tasks`)
	NoResources = code("insufficient resources on %s", `insufficient resources on `)
	NoPlugin    = code("missing plugin on %s", `missing plugin on `)
	Constraints = code("scheduling constraints not satisfied on %s", `scheduling constraints not satisfied on `)
	Platform    = code("unsupported platform on %s", `unsupported platform on `)
	NoDataPlane = code("published ports and overlay networks unavailable on %s",
		`overlay networks unavailable on |no data plane on `)
	NoPrivileged = code("node does not allow privileged containers (%s)",
		`node does not allow privileged containers \(`)
	NoDevices   = code("node does not allow devices (%s)", `node does not allow devices \(`)
	NoGPUs      = code("node does not allow GPUs (%s)", `node does not allow GPUs \(`)
	HostPort    = code("host-mode port already in use on %s", `host-mode port already in use on `)
	MaxReplicas = code("max replicas per node limit exceed%.0s", `max replicas per node limit exceed`)
	TooOld      = code("miniswarm is too old on %s", `miniswarm is too old on `)
	NoMemory    = code("insufficient memory on %s", `insufficient memory on `)
)

// Errors of starting tasks that wait for their health check or the baseline.
var (
	NotReadyYet   = code("not ready yet: %s", `^not ready yet: `)
	NotHealthyYet = code("not healthy yet: %s", `^not healthy yet: `)
	HealthOverdue = code("not healthy in time: %s", `^not healthy in time: `)
)

// ListensUnhealthy is the message of a starting task that has listened for a while without passing its health check.
var ListensUnhealthy = code("starting (listening, but not healthy)", `^starting \(listening, but not healthy\)`)

// Errors of tasks that have failed.
var (
	NonZeroExit     = code("task: non-zero exit (%d)", `non-zero exit`)
	OverMemoryLimit = code("out of memory (limit %s)", `out of memory \(limit`)
	NoDomainPort    = code("the domain %s names no port, and the image exposes %s", `names no port, and the image exposes`)
	ReadyTimeout    = code("not ready after %s: %s", `^not ready after `)
	PullFailed      = code("pull failed on this node", `pull failed on this node`)
	NodeOutOfMemory = code("out of memory on its node (the service has no limit)", `out of memory on`)
)

// Stopping is the message of a running task whose process has got its stop signal, and has not exited at once.
// SignalIgnored may follow it.
var (
	Stopping      = code("stopping: its process has up to %s to exit", `^stopping: its process has up to (\S+) to exit`)
	SignalIgnored = code("but ignores the stop signal", `but ignores the stop signal`)
)

// Messages of tasks that were shut down by force. They are not errors, which would be taken for the reason of a
// failure. HandlerCut follows Killed.
var (
	Killed      = code("killed after its grace period of %s", `killed after its grace period of ([\w.]+)`)
	HandlerCut  = code("while it handled the stop signal", `while it handled the stop signal`)
	RequestsCut = code("stopped with requests still open after %s", `stopped with requests still open after ([\w.]+)`)
)

// Parts of errors that are written elsewhere: by engines, by registries, or with protocol.UnhealthyText.
var (
	Unhealthy    = code("", `unhealthy container`)
	NoBindSource = code("", `bind source path does not exist`)
	PullRefused  = code("", `(?i)no basic auth credentials|pull access denied|failed to authorize|`+
		`authentication required|401 Unauthorized|403 Forbidden|[:(] ?(?:unauthorized|denied)\b`)
)

// Parts of the messages of updates. Where a text begins with an argument, that is "update" or "rollback".
var (
	InProgress  = code("%s in progress", `(?:update|rollback) in progress$`)
	UpdateWaits = code("%s waits: %s", `(?:; )?(?:update|rollback) waits: `)
	// AwaitsMember follows UpdateWaits, and MemberFailed and MemberLate follow Paused or RolledBack.
	AwaitsMember = code("members of a replicated store take turns, and %s is first",
		`members of a replicated store take turns, and (\S+) is first`)
	MemberFailed = code("because the update of %s failed; this member of the same store keeps running unchanged",
		`because the update of (\S+) failed; this member`)
	MemberLate  = code("at the ready timeout, because %s %s", `at the ready timeout, because (\S+) is `)
	Paused      = code("%s paused", `^(?:update|rollback) paused`)
	Canary      = code("update paused: a canary of %d of %d replicas has the new version", `^update paused: a canary of `)
	Completed   = code("%s completed", `^(?:update|rollback) completed`)
	RolledBack  = code("update rolled back", `^update rolled back`)
	BrokeDomain = code("because it has broken a domain: %s", `because it has broken a domain: `)
	BrokePort   = code("because it has broken a published port: %s", `because it has broken a published port: `)
	TaskFailed  = code("due to failure or early termination of task %s", `failure or early termination of task (\w+)`)
)

// Parts of the messages of updates that have a maximum error rate. ErrorRateExceeded says that the error rate has
// failed the update. The others are notes on an update that is in progress or completed.
var (
	ErrorRateExceeded = code("because the new replicas answer worse: %s", `because the new replicas answer worse`)
	ErrorRateFine     = code("error rate: within the limit", `error rate: within the limit`)
	ErrorRateShared   = code("error rate: high in old and new replicas alike", `error rate: high in old and new`)
	ErrorRateAlone    = code("error rate: high in new replicas", `error rate: high in new`)
	ErrorRateUnjudged = code("error rate: not judged, too few requests", `error rate: not judged`)
)

// Reasons for which a task is replaced.
var (
	NodeDown    = code("node %s is down", `^node .* is down`)
	NodeDrained = code("node %s is drained", `^node .* is drained`)
	EngineLost  = code("node %s has lost its Docker Engine before the task started",
		`^node .* has lost its Docker Engine`)
)
