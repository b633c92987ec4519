package checkup

import (
	"fmt"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/simulate"
)

func TestReplicatedStores(t *testing.T) {
	for name, tc := range map[string]struct {
		nodes, joinLater      int
		constraints           []string
		group, shared, advice string
	}{
		"apart":         {nodes: 3},
		"a free node":   {nodes: 2, joinLater: 1, advice: "volume move db1 node3"},
		"grouped":       {nodes: 3, group: `{"Name":"g"}`, advice: "add :ro"},
		"shared volume": {nodes: 1, joinLater: 2, shared: "config", advice: "add :ro"},
		"two nodes":     {nodes: 1, joinLater: 1},
		"pinned":        {nodes: 3, constraints: []string{"node.hostname==node1"}},
	} {
		w := simulate.New(simulate.Options{})
		must := func(err error) {
			if err != nil {
				t.Fatal(err)
			}
			for more := true; more; {
				_, more = w.Step()
			}
		}
		must(w.Join(make([]simulate.Machine, tc.nodes)...))
		for _, id := range []string{"db1", "db2", "db3"} {
			s := &cluster.Service{}
			s.ID, s.Spec.Name, s.Spec.Labels = id, id, map[string]string{cluster.LabelStack: "app"}
			s.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(1))}
			s.Spec.TaskTemplate = swarm.TaskSpec{
				Placement:     &swarm.Placement{Constraints: tc.constraints},
				ContainerSpec: &swarm.ContainerSpec{Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: id}}},
			}
			s.Spec.Labels[cluster.LabelPlacementGroup] = tc.group
			if c := s.Spec.TaskTemplate.ContainerSpec; tc.shared != "" {
				c.Mounts = append(c.Mounts, mount.Mount{Type: mount.TypeVolume, Source: tc.shared, Target: "/config"})
			}
			must(w.Commit(cluster.CreateOf(s)))
		}
		must(w.Join(make([]simulate.Machine, tc.joinLater)...))
		got := ReplicatedStores(w.Snapshot())
		if (len(got) > 0) != (tc.advice != "") || !strings.Contains(fmt.Sprint(got), tc.advice) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
