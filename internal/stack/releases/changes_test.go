package releases

import (
	"slices"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/rollout/readiness"
)

// After an upgrade, the deployment of an unchanged file adds the label.
func TestExposeLabelIsNoNewVersion(t *testing.T) {
	s := newShop(t)
	tasks := func() []string { return slices.Concat(s.taskIDs("web"), s.taskIDs("init")) }
	s.deploy(service("web", "app:1"), service("init", "once:1", noRestart))
	before := tasks()
	expose := func(spec *swarm.ServiceSpec) { spec.Labels[readiness.LabelExpose] = "9000" }
	s.deploy(service("web", "app:1", expose), service("init", "once:1", noRestart, expose))
	if !slices.Equal(tasks(), before) || len(slices.Collect(s.Snapshot().Tasks())) != 2 {
		t.Errorf("the tasks were %v, and are %v", before, tasks())
	}
	if web := s.service("web"); web.PreviousSpec != nil || web.Spec.Labels[readiness.LabelExpose] != "9000" {
		t.Errorf("labels %v, previous spec %v", web.Spec.Labels, web.PreviousSpec)
	}
	s.expectHistory("1 succeeded")
}

func TestSwarmsGracePeriodDiffersFromNone(t *testing.T) {
	var unset, set swarm.ServiceSpec
	unset.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{}
	set.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{StopGracePeriod: new(10 * time.Second)}
	if sameTasks(unset, set) {
		t.Error("setting the grace period is no change, although a worker has two minutes without it")
	}
}
