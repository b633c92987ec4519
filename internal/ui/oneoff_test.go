package ui

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/job/oneoff"
)

func TestOneOffTaskIsShownAndNotCounted(t *testing.T) {
	state, n, svc := cluster.NewState(), &cluster.Node{}, &cluster.Service{}
	n.ID, n.Status.State = "n1", swarm.NodeStateReady
	svc.ID, svc.Spec.Name, svc.Spec.TaskTemplate.ContainerSpec = "s1", "web", &swarm.ContainerSpec{Image: "app:1"}
	svc.SpecVersion.Index = 5
	task, err := oneoff.NewTask(state.Snapshot(), svc, api.RunRequest{Detach: true}, "t1", time.Time{})
	must(t, err)
	task.NodeID, task.Status.State = n.ID, swarm.TaskStateRunning
	for _, o := range []cluster.Object{n, svc, task} {
		state.Restore(o)
	}
	m := &moment{source: &source{colors: map[string]int{}}, snap: state.Snapshot()}
	if v := m.taskView(task); !m.onMap(task) || v.Name != "web.run" || v.Service != svc.ID || v.Outdated {
		t.Errorf("on the map: %+v", v)
	}
	d := m.serviceDetails(svc.ID).(serviceDetails)
	if len(d.Tasks) != 1 || d.Service.Running != 0 || d.Service.Wanted != 0 {
		t.Errorf("with its service: %+v", d)
	}
}
