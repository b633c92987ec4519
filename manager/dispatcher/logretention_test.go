package dispatcher

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/settings"
)

func TestNodesLearnWhichLogsToKeep(t *testing.T) {
	inWorld(t, func(w *world) {
		other := &cluster.Service{}
		other.ID, other.Spec.Name = "other", "other"
		w.commit(cluster.CreateOf(other))
		a := w.connectWithHello("n1", protocol.Hello{KeepsLogs: true, LogServices: []string{"gone", "other"}})
		old := w.connect("n2")
		defer a.close()
		defer old.close()
		want := func(a *fakeAgent, when, want string) {
			t.Helper()
			synctest.Wait()
			a.locked(func() {
				if got := fmt.Sprint(a.logKeeping); got != want {
					t.Errorf("%s: %s, want %s", when, got, want)
				}
				a.logKeeping = nil
			})
		}
		want(a, "at first", "[{168h0m0s 1073741824 [other]}]")
		w.assign("t1", "n1", 1)
		want(a, "with a task", "[{168h0m0s 1073741824 [other "+webService+"]}]")
		w.assign("t2", "n1", 2)
		want(a, "with another task", "[]")
		w.commit(cluster.RemoveOf(w.store.Snapshot().Service("other")))
		want(a, "after a service without tasks was removed", "[{168h0m0s 1073741824 ["+webService+"]}]")
		other = &cluster.Service{}
		other.ID, other.Spec.Name = "repaired", "repaired"
		oneOff := &cluster.Task{OneOff: &cluster.OneOff{ServiceID: other.ID}}
		oneOff.ID, oneOff.NodeID, oneOff.DesiredState = "run", "n1", swarm.TaskStateRunning
		oneOff.Status.State = swarm.TaskStateAssigned
		w.commit(cluster.CreateOf(other), cluster.CreateOf(oneOff))
		want(a, "with a one-off task", "[{168h0m0s 1073741824 [repaired "+webService+"]}]")
		w.commitCluster(func(c *cluster.Cluster) { c.Spec.Labels = map[string]string{settings.KeepLogs.Label: "off"} })
		want(a, "switched off", "[{0s 0 [repaired "+webService+"]}]")

		want(old, "an older node", "[]")
		if err := w.d.TaskLogs(w.t.Context(), "n2", protocol.LogRequest{Kept: &protocol.KeptLogs{}}, nil); err != nil {
			t.Errorf("the kept logs of an older node: %v", err)
		}
	})
}
