package statuscode

import (
	"cmp"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

// Stop says how the shutdown of a task goes, or how it went. It is zero for a task that has exited by itself in time.
type Stop struct {
	// AwaitsExit is set while the process has its stop signal, and has not exited. Agents report that after a second.
	AwaitsExit bool
	// IgnoresSignal is set with AwaitsExit if the process has no handler, so that its kill will cut none.
	IgnoresSignal bool
	// Killed is set if the process was killed at the end of its grace period.
	Killed bool
	// CutWork is set if requests or a signal handler had not finished. A longer stop_grace_period gives them more time.
	CutWork bool
	// Limit is the grace period. If requests were cut without a kill, it is how long they were awaited.
	Limit time.Duration
}

// StopIn reads a task's [Stop] for commands: Docker's API has only the message. Managers ask [CauseOf].
func StopIn(st swarm.TaskStatus) (s Stop) {
	var limit string
	switch st.State {
	case swarm.TaskStateRunning:
		s.AwaitsExit, limit = Stopping.In(st.Message), Stopping.Object(st.Message)
		s.IgnoresSignal = SignalIgnored.In(st.Message)
	case swarm.TaskStateShutdown:
		s.Killed, s.CutWork = Killed.In(st.Message), First(st.Message, HandlerCut, RequestsCut) != nil
		limit = cmp.Or(Killed.Object(st.Message), RequestsCut.Object(st.Message))
	}
	s.Limit, _ = time.ParseDuration(limit) // 0 without one
	return s
}
