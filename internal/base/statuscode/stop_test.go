package statuscode

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

func TestStopIn(t *testing.T) {
	const running, shutdown = swarm.TaskStateRunning, swarm.TaskStateShutdown
	const short, long = 10 * time.Second, 2 * time.Minute
	for _, tt := range []struct {
		state   swarm.TaskState
		message string
		want    Stop
	}{
		{running, "started", Stop{}},
		{running, Stopping.Text(long), Stop{AwaitsExit: true, Limit: long}},
		{running, Stopping.Text(short) + ", " + SignalIgnored.Text(),
			Stop{AwaitsExit: true, IgnoresSignal: true, Limit: short}},
		{shutdown, "shutdown", Stop{}},
		{shutdown, Killed.Text(short), Stop{Killed: true, Limit: short}},
		{shutdown, Killed.Text(long) + " " + HandlerCut.Text(), Stop{Killed: true, CutWork: true, Limit: long}},
		{shutdown, RequestsCut.Text(long), Stop{CutWork: true, Limit: long}},
		{shutdown, RequestsCut.Text(long) + "; " + Killed.Text(short),
			Stop{Killed: true, CutWork: true, Limit: short}},
		{swarm.TaskStateOrphaned, Stopping.Text(long), Stop{}},
	} {
		if got := StopIn(swarm.TaskStatus{State: tt.state, Message: tt.message}); got != tt.want {
			t.Errorf("%s, %q: got %+v, want %+v", tt.state, tt.message, got, tt.want)
		}
	}
}
