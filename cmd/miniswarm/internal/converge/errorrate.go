package converge

import (
	"context"
	"fmt"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/service/errorrate"
	"github.com/miniswarm/miniswarm/internal/service/statuscode"
)

// awaitJudgement waits for the end of an update that is judged by its error rate. Docker's display ends by its own
// clock, which may be a moment before the update fails.
func (w Waiter) awaitJudgement(ctx context.Context, id string) error {
	for {
		svc, _, err := w.Client.ServiceInspectWithRaw(ctx, id, swarm.ServiceInspectOptions{})
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case err != nil:
			return err
		case svc.UpdateStatus != nil && svc.UpdateStatus.State == swarm.UpdateStatePaused:
			return fmt.Errorf("service update paused: %s", svc.UpdateStatus.Message)
		case !errorrate.Judging(&svc):
			if warning := errorRateWarning(svc); warning != "" {
				fmt.Fprintln(w.Err, warning)
			}
			return nil
		}
		retry.Sleep(ctx, pollInterval)
	}
}

// errorRateWarning says why a completed update has not shown that its error rate is within the limit, "" if it has.
func errorRateWarning(svc swarm.Service) string {
	if u := svc.UpdateStatus; u == nil || u.State != swarm.UpdateStateCompleted {
		return ""
	}
	switch statuscode.UpdateIn(svc.UpdateStatus).ErrorRate {
	case cluster.ErrorRateUnjudged:
		return "Warning: service " + svc.Spec.Name + " had too few requests to judge the error rate of its update, " +
			"which went on. A longer --update-monitor collects more."
	case cluster.ErrorRateAlone:
		return fmt.Sprintf("Warning: the new replicas of service %s fail more requests than the limit allows. Its update "+
			"went on, because the old ones had too few requests to compare with. 'miniswarm service logs %[1]s' may "+
			"show why, and 'miniswarm service rollback %[1]s' takes it back.", svc.Spec.Name)
	case cluster.ErrorRateShared:
		return "Warning: requests to service " + svc.Spec.Name + " failed with old and new replicas alike, " +
			"so its update went on. 'miniswarm service stats' shows the errors."
	}
	return ""
}

// rolledBack returns the error of an update that the cluster has taken back. If no task has failed, only the update's
// message tells why.
func rolledBack(name string, update *swarm.UpdateStatus) error {
	why := ""
	if details := statuscode.UpdateIn(update); details.ErrorRate == cluster.ErrorRateWorse {
		why = " " + details.Why
	}
	return fmt.Errorf("the update of service %s failed and was rolled back%s", name, why)
}
