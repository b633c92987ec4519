package converge

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/settings"
)

func TestCommandsAwaitTheErrorRate(t *testing.T) {
	worse := statuscode.ErrorRateExceeded.Text("9 of 9 requests failed")
	for want, end := range map[string]swarm.UpdateStatus{
		"had too few requests": {State: swarm.UpdateStateCompleted, Message: statuscode.ErrorRateUnjudged.Text()},
		"old and new replicas": {State: swarm.UpdateStateCompleted, Message: statuscode.ErrorRateShared.Text()},
		"fail more requests":   {State: swarm.UpdateStateCompleted, Message: statuscode.ErrorRateAlone.Text()},
		"no old one is left":   {State: swarm.UpdateStatePaused, Message: "update paused " + worse},
		"rolled back " + worse: {State: swarm.UpdateStateRollbackCompleted, Message: "update rolled back " + worse},
	} {
		// The replica is steady long before the update ends.
		judged := func(svc *swarm.Service, age time.Duration) []swarm.Task {
			svc.Spec.Labels = map[string]string{cluster.LabelDomain: "a.test", settings.UpdateMaxErrorRate.Label: "2%"}
			if svc.UpdateStatus = &end; age < 8*time.Second {
				svc.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateUpdating, StartedAt: &svc.UpdatedAt}
			}
			return runsAfter(0)(svc, age)
		}
		for command, wait := range commands {
			synctest.Test(t, func(t *testing.T) {
				r, _, out := startRollout(t, map[string]timeline{"web": judged})
				err := wait(t.Context(), r)
				if (err == nil) != (end.State == swarm.UpdateStateCompleted) || !strings.Contains(fmt.Sprint(out, err), want) {
					t.Errorf("%s: no %q in %s%v", command, want, out, err)
				}
			})
		}
	}
}
