package cluster

import "time"

// Docker's statuses of tasks and updates have only free-text messages. The types in this file, the details, are their
// machine-readable form. They may be missing, so programs read them through package statuscode, which then falls back
// to the message.

// Cause says why a task waits, runs or has ended, as far as a decision depends on that. The values are stored.
type Cause string

// The causes.
const (
	CauseEvicted       Cause = "evicted"        // its node no longer suits the task, which may have run there
	CauseReadyTimeout  Cause = "ready-timeout"  // it did not meet the baseline in time
	CauseBadResponse   Cause = "bad-response"   // it is starting and listens, but keeps returning errors or hanging
	CauseAwaitsHealth  Cause = "awaits-health"  // it has not been healthy yet, and its status only says why
	CauseHealthOverdue Cause = "health-overdue" // it has used up its retries before its first success
	CauseChecked       Cause = "checked"        // it has passed a health check, or responded at its domains
	CauseListening     Cause = "listening"      // it listens on the ports that were expected
	CauseNotListening  Cause = "not-listening"  // it is the first of its slot, exposes ports, and has opened none yet
	CauseVolumeMoving  Cause = "volume-moving"  // it waits for a volume move, or for the last writes in a drain
	CauseVolumeLost    Cause = "volume-lost"    // it waits because the node with its data was removed
	CauseVolumeMissing Cause = "volume-missing" // it waits because its data has gone from the node
	CauseNoMemory      Cause = "no-memory"      // it waits only because no node has room for what the replicas use
	CauseUnmeasured    Cause = "unmeasured"     // it waits only until the leader has measured that
	CausePullFailed    Cause = "pull-failed"    // its node could not pull the image, but another one might
	CauseExited        Cause = "exited"         // the command of a one-off task has run, and its exit code is not 0
	CauseNodeMemory    Cause = "node-memory"    // the kernel has killed it because its node ran out of memory
	CauseInitFinished  Cause = "init-finished"  // it has done its work and stays stopped, see [LabelMaybeInit]
	CauseStopping      Cause = "stopping"       // its process has got the stop signal, and has not exited at once
	CauseKilled        Cause = "killed"         // it ignored its stop signal, and was killed after its grace period
	CauseWorkCut       Cause = "work-cut"       // it was shut down before its requests or its signal handler had finished
)

// StatusDetails belong to one status of a task, and are replaced with it. They are immutable.
type StatusDetails struct {
	Cause Cause `json:",omitempty"`
	// ExposedPorts are the TCP ports that the image of a task on the ingress network exposes.
	ExposedPorts []uint16 `json:",omitempty"`
	// ListensUnhealthy is set if a starting task has listened for a while without passing its health check.
	ListensUnhealthy bool `json:",omitempty"`
}

// ErrorRate is the result of checking an update against its error rate limit, or "". The values are stored.
type ErrorRate string

// The results of an update with an error rate limit. Only ErrorRateWorse fails the update.
const (
	ErrorRateUnjudged ErrorRate = "unjudged" // the new replicas have had too few requests
	ErrorRateFine     ErrorRate = "fine"     // they are within the limit
	ErrorRateShared   ErrorRate = "shared"   // they are above it, but so are the old ones
	ErrorRateAlone    ErrorRate = "alone"    // they are above it, but may warm up, or there is no comparison
	ErrorRateWorse    ErrorRate = "worse"    // they exceed the old ones by more than the limit
)

// UpdateDetails belong to the status of one update of a service. They are immutable.
type UpdateDetails struct {
	// StartedAt identifies the update. The details do not apply to an update status with a different start time.
	StartedAt time.Time `json:",omitzero"`
	ErrorRate ErrorRate `json:",omitempty"`
	// FailedTask is the id of the task whose failure has ended the update.
	FailedTask string `json:",omitempty"`
	// BrokeDomain is set if a [DomainCheck] has ended it.
	BrokeDomain bool `json:",omitempty"`
	// RollbackDue is set if the update is paused only until a migration has exited, and is then rolled back for the
	// reason in Why.
	RollbackDue bool `json:",omitempty"`
	// RolledBack is set for an automatic rollback. Why then continues the words "rolled back".
	RolledBack bool   `json:",omitempty"`
	Why        string `json:",omitempty"`
}
