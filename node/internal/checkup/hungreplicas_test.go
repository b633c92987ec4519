package checkup

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

func TestWhenAHungReplicaIsAProblem(t *testing.T) {
	for name, c := range map[string]struct {
		next    usage.Counts // from another proxy
		after   time.Duration
		stopped bool
		want    int
	}{
		"no further request": {after: 10 * time.Minute, want: 1},
		"a client leaves":    {next: usage.Counts{TaskID: "a", Requests: 1}, want: 1},
		"it responds":        {next: usage.Counts{TaskID: "a", Requests: 1, Responded: true}},
		"all hang":           {next: usage.Counts{TaskID: "b", Hung: true}},
		"it has stopped":     {stopped: true},
		"no news for long":   {after: 2 * time.Hour},
	} {
		svc := &cluster.Service{}
		svc.ID, svc.Spec.Name = "id", "web"
		task := func(id string, slot int) *cluster.Task {
			task := &cluster.Task{}
			task.ID, task.ServiceID, task.NodeID, task.Slot = id, svc.ID, "n1", slot
			task.DesiredState, task.Status.State = swarm.TaskStateRunning, swarm.TaskStateRunning
			return task
		}
		a := task("a", 1)
		if c.stopped {
			a.Status.State = swarm.TaskStateFailed
		}
		snap := snapshot(t, now, cluster.CreateOf(svc), cluster.CreateOf(a), cluster.CreateOf(task("b", 2)),
			cluster.CreateOf(newNode("n1", "", "", "")), cluster.CreateOf(newNode("n2", "", "", "")))
		h := usage.NewHistory(now)
		report := func(node string, counts usage.Counts) {
			h.AddRequests(snap, now, node, usage.ProxyReport{Span: time.Second, Counts: []usage.Counts{counts}})
		}
		report("n1", usage.Counts{TaskID: "a", Hung: true})
		report("n2", c.next)
		h.Advance(snap, now.Add(c.after))
		if got := problems.List(problems.HungReplicas(h, snap)); len(got) != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
