package cluster_test

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestHostPIDNeedsANodeThatAllowsPrivileges(t *testing.T) {
	c := &swarm.ContainerSpec{Labels: map[string]string{cluster.LabelPID: "host"}}
	if !cluster.Needs(c).Privileged {
		t.Errorf("the task needs %q", cluster.Needs(c))
	}
	if x, err := cluster.ParseExtras(c.Labels); err != nil || x.Privileged {
		t.Errorf("the container gets %+v: %v", x, err)
	}
}
