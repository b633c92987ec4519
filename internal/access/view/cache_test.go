package view

import (
	"fmt"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/access/grants"
)

// stacks returns a cluster with that many stacks of one service, each with two tasks and ten releases.
func stacks(n int) *cluster.Snapshot {
	state := cluster.NewState()
	for i := range n {
		s := &cluster.Service{}
		s.ID, s.Spec.Name = fmt.Sprint("s", i), fmt.Sprint("web", i)
		s.Spec.Labels = map[string]string{"traefik.enable": "true", "team": "shop"}
		s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: "web:1", Env: []string{"A=1", "B=2", "C=3"}}
		state.Restore(s)
		for j := range 2 {
			t := &cluster.Task{}
			t.ID, t.ServiceID, t.Spec = fmt.Sprint(s.ID, "t", j), s.ID, s.Spec.TaskTemplate
			state.Restore(t)
		}
		for j := range 10 {
			state.Restore(&cluster.Release{ID: fmt.Sprint(s.ID, "r", j), Stack: s.ID, Services: []swarm.ServiceSpec{s.Spec}})
		}
	}
	return state.Snapshot()
}

func TestAViewIsCachedOnlyForItsSnapshotAndGrant(t *testing.T) {
	var c Cache
	snap, viewer := stacks(1), &cluster.Grant{ID: "viewer"}
	if first := c.Of(snap, viewer, true); c.Of(snap, viewer, true) != first || first.Len(cluster.KindRelease) != 10 {
		t.Error("the view is made anew, or lacks releases")
	}
	if c.Of(snap, viewer, false).Len(cluster.KindService) != 0 {
		t.Error("the view without other stacks has them")
	}
	if got := c.Of(snap, grants.Discovery, true); got.Len(cluster.KindRelease) != 0 || got.Len(cluster.KindTask) != 2 {
		t.Error("discovery has releases, or lacks tasks")
	}
	if snap = stacks(2); c.Of(snap, viewer, true).Len(cluster.KindService) != 2 {
		t.Error("the view is that of an earlier snapshot")
	}
	for i := range 3 * maxCached {
		if c.Of(snap, &cluster.Grant{ID: fmt.Sprint(i)}, true); len(c.views) > maxCached {
			t.Fatalf("%d views are kept", len(c.views))
		}
	}
}

func BenchmarkView(b *testing.B) {
	snap, viewer := stacks(200), &cluster.Grant{ID: "viewer", Read: true}
	var c Cache
	for name, view := range map[string]func(){
		"key":      func() { Of(snap, viewer, true) },
		"discover": func() { Of(snap, grants.Discovery, true) },
		"cached":   func() { c.Of(snap, viewer, true) },
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				view()
			}
		})
	}
}
