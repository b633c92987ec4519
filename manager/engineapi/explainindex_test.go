package engineapi

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/explain"
)

func TestSummaryOfALargeClusterFollowsItsChanges(t *testing.T) {
	t.Parallel()
	outer, svc := newWorld(t), aService("svc1", "web", indexedTasks)
	all := []cluster.Object{svc, aNode("node1", "vm1"), aNode("node2", "vm2")}
	for i := range indexedTasks {
		all = append(all, aTask(fmt.Sprint("t", i), svc, i+1, fmt.Sprint("node", 1+i%2), swarm.TaskStateRunning))
	}
	outer.control.put(t, all...)
	synctest.Test(t, func(t *testing.T) {
		w := outer.inBubble(t)
		go w.api.explainIndex.maintain(t.Context(), w.api.cfg.Local)
		time.Sleep(2 * indexPause)
		down := aNode("node2", "vm2")
		down.Status.State = swarm.NodeStateDown
		for _, step := range []struct {
			change cluster.Object
			says   string
		}{
			{aTask("t1", svc, 2, "node2", swarm.TaskStateShutdown), "would go to vm2"},
			{down, "not on vm2"},
			{aTask("new", svc, 2, "", swarm.TaskStatePending), "10000 tasks"},
		} {
			w.control.put(t, step.change)
			synctest.Wait()
			const path = "/miniswarm/services/web/explain?compact=1"
			got := must[explain.Service](w, 200, "GET", path+"&summary=1", nil).Text
			want := must[explain.Service](w, 200, "GET", path, nil).Text
			if w.api.explainIndex.Load() == nil || got != want || !strings.Contains(got, step.says) {
				t.Errorf("got\n%swant %q and\n%s", got, step.says, want)
			}
		}
		w.control.setLeader(false, "node2", "10.0.0.2:2377")
		if time.Sleep(2 * indexPause); w.api.explainIndex.Load() != nil {
			t.Error("a follower keeps the index")
		}
	})
}
