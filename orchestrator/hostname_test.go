package orchestrator

import (
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

func TestAReplicaWithDataPassesOnItsHostname(t *testing.T) {
	const id = "0123456789ab"
	mounts := map[string][]mount.Mount{
		"named":     {{Type: mount.TypeVolume, Source: "data", Target: "/data"}},
		"host path": {{Type: mount.TypeBind, Source: "/srv", Target: "/data"}},
		"read-only": {{Type: mount.TypeBind, Source: "/srv", Target: "/data", ReadOnly: true}},
		"declared":  nil,
	}
	for script, passes := range map[string]bool{
		"fail db.1;run 1m;leader;fail db.1":                  true,
		"service db image=app:2":                             true,
		"node down n1;run 48h;node up n1":                    true,
		"miss app:1;fail db.1;run 5m;heal app:1":             true,
		"service db replicas=0;run 1m;service db replicas=1": true,
		"fail db.1;run 1m;service db replicas=3;fail db.1":   true,
		"service db replicas=3;fail db.1":                    false,
		"service db order=start-first image=app:2":           false,

		"node down n1;node rm n1;run 1m;node add n2;volume give-up data n1": true,
	} {
		for kind, list := range mounts {
			s := newSim(t)
			s.runScript("history 0\n\nnode add n1\n\nservice db replicas=0")
			s.setService("db", func(c *cluster.Service) {
				c.Spec.Labels = map[string]string{cluster.LabelStack: "shop"}
				c.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: "app:1", Mounts: list}
			})
			s.runScript("service db replicas=1\n\nrun 1m") // without a release, it gets no name, as under 0.8
			s.commit(cluster.CreateOf(&cluster.Release{ID: "r", Stack: "shop"}))
			for task := range s.state.Snapshot().Tasks() {
				first := *task
				first.Status.ContainerStatus = &swarm.ContainerStatus{ContainerID: id + "cdef"}
				if s.commit(cluster.UpdateOf(&first)); kind == "declared" {
					s.reportWritten(task.ID, nil)
				}
			}
			s.runScript(strings.ReplaceAll(script, ";", "\n\n"))
			s.run(10 * time.Minute)
			var got, want string
			for task := range s.state.Snapshot().Tasks() {
				if task.Running() {
					got += replicadata.Hostname(task)
				}
			}
			if passes && kind != "read-only" {
				want = id
			}
			if got != want {
				t.Errorf("%s, %s: the host names are %q, want %q:\n%s", kind, script, got, want, s.table("db"))
			}
		}
	}
}
