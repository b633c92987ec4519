package specs

import (
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/settings"
)

func specWithErrorLimit(image, rate string) swarm.ServiceSpec {
	spec := webSpec(image, 2)
	spec.Labels = map[string]string{cluster.LabelDomain: "a.test:80", settings.UpdateMaxErrorRate.Label: rate}
	return spec
}

func TestRepeatingAnUpdateWithAHigherErrorRate(t *testing.T) {
	for _, c := range []struct {
		spec swarm.ServiceSpec
		want swarm.UpdateState
	}{
		{specWithErrorLimit("app:2", "2%"), swarm.UpdateStatePaused},
		{specWithErrorLimit("app:2", "off"), ""},
		{specWithErrorLimit("app:2", "50%"), ""},
		{specWithErrorLimit("app:3", "2%"), ""},
	} {
		old := secondVersion(swarm.UpdateStatePaused)
		old.Spec, old.UpdateStatus.Message = specWithErrorLimit("app:2", "2%"), statuscode.ErrorRateExceeded.Text("all fail")
		task := &cluster.Task{AppliedAt: time.Now().Add(-time.Hour)}
		task.ID, task.ServiceID, task.Slot, task.Spec = "task", old.ID, 1, old.Spec.TaskTemplate
		task.Status.State, task.DesiredState = swarm.TaskStateRunning, swarm.TaskStateRunning
		state, svc := cluster.NewState(), *old
		state.Restore(task)
		if err := Update(&svc, c.spec, 3, Credentials{}); err != nil {
			t.Fatal(err)
		}
		Redeploy(state.Snapshot(), &svc, old, time.Now())
		previous := svc.PreviousSpec.TaskTemplate.ContainerSpec.Image
		if updateState(&svc) != c.want || previous != "app:1" {
			t.Errorf("%v: the state is %q, and a rollback returns to %s", c.spec.Labels, updateState(&svc), previous)
		}
	}
}

func TestRequestsNeedADomain(t *testing.T) {
	spec := specWithErrorLimit("app:1", "2%")
	spec.Labels[cluster.LabelAutoscale] = "max=3,requests=100"
	if err, warnings := validateAutoscale(spec, nil), errorRateWarnings(spec); err != nil || warnings != nil {
		t.Errorf("with a domain: %v, %v", err, warnings)
	}
	spec.UpdateConfig = &swarm.UpdateConfig{FailureAction: swarm.UpdateFailureActionContinue}
	if warnings := strings.Join(Warnings(spec), ";"); !strings.Contains(warnings, "failure-action continue") {
		t.Errorf("warnings: %s", warnings)
	}
	delete(spec.Labels, cluster.LabelDomain)
	if err := validateAutoscale(spec, nil); err == nil || !strings.Contains(err.Error(), "needs a domain") {
		t.Errorf("got %v", err)
	}
	err, warnings := validateAutoscale(spec, &cluster.Service{Service: swarm.Service{Spec: spec}}), Warnings(spec)
	if text := strings.Join(warnings, ";"); err != nil || !strings.Contains(text, "the service has none") ||
		!strings.Contains(text, "autoscaling by requests is paused") {
		t.Errorf("when the domain is taken away: %v, %s", err, text)
	}
}
