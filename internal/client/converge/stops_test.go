package converge

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
)

// stopping has a replica that stops for some time, with a message, and then ends with another. Its successor waits
// for that if stopsFirst is set, and otherwise runs already.
func stopping(labels map[string]string, message string, takes time.Duration, end string, stopsFirst bool) timeline {
	return func(svc *swarm.Service, age time.Duration) []swarm.Task {
		svc.Spec.Labels = labels
		old, next := task(svc, 0, swarm.TaskStateRunning, 0), task(svc, 1, swarm.TaskStateRunning, -time.Hour)
		old.DesiredState, old.Status.Message = swarm.TaskStateShutdown, message
		if age >= takes {
			old.Status.State, old.Status.Message, old.UpdatedAt = swarm.TaskStateShutdown, end, svc.UpdatedAt.Add(takes)
		} else if stopsFirst {
			svc.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateUpdating}
			next = task(svc, 1, swarm.TaskStateReady, 0)
			next.DesiredState = swarm.TaskStateReady
		}
		return []swarm.Task{old, next}
	}
}

func TestAStopIsProgressAndACutIsAWarning(t *testing.T) {
	const s = time.Second
	site, stack := map[string]string{"miniswarm.domain": "a.test"}, map[string]string{cluster.LabelStack: "shop"}
	killed, exits := statuscode.Killed.Text(10*s), statuscode.Stopping.Text
	cut := killed + " " + statuscode.HandlerCut.Text()
	for name, c := range map[string]struct {
		labels            map[string]string
		message           string
		takes             time.Duration
		end               string
		progress, warning string
	}{
		"quick":    {labels: site, takes: s},
		"requests": {labels: site, takes: 50 * s, progress: "up to 2m0s to finish its requests"},
		"job":      {message: exits(2 * time.Minute), takes: 25 * s, progress: "up to 2m0s to finish its work"},
		"ignored":  {message: exits(10 * s), takes: 11 * s, end: killed, progress: "up to 10s"},
		"handler":  {nil, exits(10 * s), 11 * s, cut, "up to 10s", "set --stop-grace-period to more than 10s"},
		"in stack": {stack, exits(10 * s), 11 * s, cut, "up to 10s", "set stop_grace_period"},
		"cut requests": {site, "", 120 * s, statuscode.RequestsCut.Text(2 * time.Minute), "its requests",
			"still open after 2m0s"},
		"earlier command": {takes: -time.Minute, end: cut},
	} {
		for command, wait := range commands {
			for _, stopsFirst := range []bool{false, true} {
				synctest.Test(t, func(t *testing.T) {
					web := stopping(c.labels, c.message, c.takes, c.end, stopsFirst)
					r, _, out := startRollout(t, map[string]timeline{"web": web})
					r.w.Written = []string{"web"}
					err := wait(t.Context(), r)
					r.AwaitStops(t.Context())
					got := out.String()
					if err != nil || !strings.Contains(got, c.progress) || !strings.Contains(got, c.warning) ||
						strings.Count(got, "Waiting") != min(len(c.progress), 1) ||
						strings.Count(got, "Warning") != min(len(c.warning), 1) {
						t.Errorf("%s, %s, stops first %t: %v\n%s", name, command, stopsFirst, err, got)
					}
				})
			}
		}
	}
}

func TestHowLongAStopIsAwaited(t *testing.T) {
	for message, want := range map[string]time.Duration{
		statuscode.Stopping.Text(time.Hour): stopWait, statuscode.Stopping.Text(time.Minute): longestStopWait,
		statuscode.Stopping.Text(time.Minute) + ", " + statuscode.SignalIgnored.Text(): 0,
	} {
		synctest.Test(t, func(t *testing.T) {
			r, d, _ := startRollout(t, map[string]timeline{"web": stopping(nil, message, time.Hour, "", false)})
			r.Add(written("web"))
			if r.AwaitStops(t.Context()); time.Since(d.began) != want {
				t.Errorf("%s: waited %s, want %s", message, time.Since(d.began), want)
			}
		})
	}
}
