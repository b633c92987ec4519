package dispatcher

import (
	"testing"
	"testing/synctest"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

func TestDetailsOfAReportAreStoredFromTheirLevelOn(t *testing.T) {
	for level, want := range map[cluster.FeatureLevel]string{2: "", 3: "8000"} {
		inWorld(t, func(w *world) {
			w.commitCluster(func(c *cluster.Cluster) { c.FeatureLevel = level })
			w.assign("t1", "n1", 1)
			a := w.connect("n1")
			defer a.close()
			portsAfter := func(message string, details *cluster.StatusDetails) string {
				status := swarm.TaskStatus{State: swarm.TaskStateRunning, Message: message}
				a.send(protocol.FromAgent{Status: &protocol.Status{
					Seq: 1, Tasks: []protocol.TaskStatus{{ID: "t1", Status: status, Details: details}},
				}})
				synctest.Wait()
				return protocol.ExposedPortsOf(w.task("t1")).String()
			}
			if got := portsAfter("other words", &cluster.StatusDetails{ExposedPorts: []uint16{8000}}); got != want {
				t.Errorf("level %d: the task exposes %q, want %q", level, got, want)
			}
			if got := portsAfter("started; exposes 80, 443; IPv6: networks", nil); got != "80, 443" {
				t.Errorf("level %d: after the report of an older agent, the task exposes %q", level, got)
			}
		})
	}
}

func TestATaskListensOnlyIfItsNodeSaysSo(t *testing.T) {
	level := cluster.FeatureListensUnhealthy.Level
	for _, c := range []struct {
		level            cluster.FeatureLevel
		reported, stored bool
	}{{level, true, true}, {level, false, false}, {level - 1, true, false}} {
		got := storable(c.level, &cluster.StatusDetails{ListensUnhealthy: c.reported})
		if got.ListensUnhealthy != c.stored {
			t.Errorf("level %d: a report of %t is stored as %t", c.level, c.reported, got.ListensUnhealthy)
		}
	}
}
