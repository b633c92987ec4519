package converge

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/https/domain"
	"github.com/miniswarm/miniswarm/internal/service/outcome"
)

func TestADomainWithoutAPortEndsTheWaitAtOnce(t *testing.T) {
	rejected := attempt(0, swarm.TaskStateRejected)
	rejected.Status.Err = domain.CheckPorts([]cluster.Domain{{Name: "a.test"}}, nil).Error()
	for label, want := range map[string]error{"a.test": outcome.ErrNoDomainPort, "a.test:80": nil} {
		var svc swarm.Service
		svc.Spec.Labels = map[string]string{cluster.LabelDomain: label}
		if got := newServiceMonitor(t.Context()).observe(svc, []swarm.Task{rejected}, time.Now()); got != want {
			t.Errorf("with the domain %s: %v, want %v", label, got, want)
		}
	}
}
