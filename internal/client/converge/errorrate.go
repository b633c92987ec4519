package converge

import (
	"fmt"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
)

// errorRateWarning says why a completed update has not shown that its error rate is within the limit, "" if it has. The
// limit (--update-max-error-rate) applies to the share of HTTP requests that the new replicas fail, compared with the
// old ones.
func errorRateWarning(svc swarm.Service) string {
	if u := svc.UpdateStatus; u == nil || u.State != swarm.UpdateStateCompleted {
		return ""
	}
	switch statuscode.UpdateIn(svc.UpdateStatus).ErrorRate {
	case cluster.ErrorRateUnjudged:
		return "Warning: service " + svc.Spec.Name + " had too few requests to evaluate the error rate of its " +
			"update, which continued. A longer --update-monitor collects more."
	case cluster.ErrorRateAlone:
		return fmt.Sprintf("Warning: the new replicas of service %s fail more requests than the limit allows. Its "+
			"update continued, because the old ones had too few requests to compare with. 'miniswarm service logs "+
			"%[1]s' may show why, and 'miniswarm service rollback %[1]s' reverts it.", svc.Spec.Name)
	case cluster.ErrorRateShared:
		return "Warning: requests to service " + svc.Spec.Name + " failed with old and new replicas alike, so its " +
			"update continued. 'miniswarm service stats' shows the errors."
	}
	return ""
}
