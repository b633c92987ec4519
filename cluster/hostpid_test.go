package cluster_test

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestHostPIDNeedsANewNodeThatAllowsPrivileges(t *testing.T) {
	c := &swarm.ContainerSpec{Labels: map[string]string{cluster.LabelPID: "host"}}
	task := &cluster.Task{Task: swarm.Task{Spec: swarm.TaskSpec{ContainerSpec: c}}, OneOff: &cluster.OneOff{}}
	if !cluster.Needs(c).Privileged || task.Feature() != cluster.FeatureHostPID {
		t.Errorf("the task needs %q and %v", cluster.Needs(c), task.Feature())
	}
	if x, err := cluster.ParseExtras(c.Labels); err != nil || x.Privileged {
		t.Errorf("the container gets %+v: %v", x, err)
	}
}
