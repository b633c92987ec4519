package explain

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/orchestrator"
	"github.com/miniswarm/miniswarm/scheduler"
)

// runningCluster returns the objects of a cluster: nodes vm0, vm1 ..., then each service web0, web1 ... with its tasks.
func runningCluster(nodes, services, replicas int) (all []cluster.Object) {
	ids := cluster.SeededIDs(1)
	for i := range nodes {
		n := &cluster.Node{}
		n.ID, n.Description.Hostname, n.Status.State = ids.Next(), fmt.Sprint("vm", i), swarm.NodeStateReady
		all = append(all, n)
	}
	for i := range services {
		svc := &cluster.Service{}
		svc.ID, svc.Spec.Name = ids.Next(), fmt.Sprint("web", i)
		svc.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(replicas))}
		all = append(all, svc)
		for slot := range replicas {
			t := &cluster.Task{ServiceAnnotations: svc.Spec.Annotations}
			t.ID, t.ServiceID, t.Slot, t.NodeID = ids.Next(), svc.ID, slot+1, all[(i*replicas+slot)%nodes].ObjectID()
			t.DesiredState, t.Status.State = swarm.TaskStateRunning, swarm.TaskStateRunning
			all = append(all, t)
		}
	}
	return all
}

func snapshotOf(t testing.TB, all []cluster.Object) *cluster.Snapshot {
	txn, state := &cluster.Txn{}, cluster.NewState()
	for _, o := range all {
		txn.Changes = append(txn.Changes, cluster.CreateOf(o))
	}
	if _, err := state.Apply(txn, 1); err != nil {
		t.Fatal(err)
	}
	return state.Snapshot()
}

func TestSummaryNamesTheFailedNode(t *testing.T) {
	all := runningCluster(15, 1, 1)
	for _, n := range all[1:15] {
		n.(*cluster.Node).Status.State = swarm.NodeStateDown
	}
	task := all[len(all)-1].(*cluster.Task)
	lost, crashed := *task, *task
	lost.ID, lost.NodeID, lost.DesiredState = "lost", all[3].ObjectID(), swarm.TaskStateShutdown
	crashed.ID, crashed.DesiredState, crashed.Status.State = "crashed", swarm.TaskStateShutdown, swarm.TaskStateFailed
	task.Replaces = lost.ID
	snap := snapshotOf(t, append(all, &lost, &crashed))
	for want, recorded := range map[string][]orchestrator.Decision{
		"replaces a task on vm3, which is down":     nil, // a new leader has no records
		"replaces a task: node vm3 is drained":      {{Kind: orchestrator.Restart, Reason: "node vm3 is drained"}},
		"1 task failed before, the last one on vm0": nil,
		"not on 4 more nodes":                       nil,
	} {
		e := New(snap, func(string) []orchestrator.Decision { return recorded }, time.Now())
		svc := snap.ServiceNamed("web0")
		if got := e.Summary(svc, 1); !strings.Contains(got, want) || got != e.Service(svc, 1, true).Text {
			t.Errorf("want %q in:\n%s", want, got)
		}
	}
}

func TestServiceTextsMentionAnUnfinishedUpdate(t *testing.T) {
	for _, c := range []struct {
		state         swarm.UpdateState
		message, want string
	}{
		{swarm.UpdateStateUpdating, "update in progress", "An update is replacing the tasks\n"},
		{swarm.UpdateStateUpdating, "update waits: no node", "is replacing the tasks: update waits: no node\n"},
		{swarm.UpdateStateRollbackStarted, "requested", "A rollback is replacing the tasks: requested\n"},
		{swarm.UpdateStatePaused, "update paused: no room",
			"'miniswarm service update web0' or roll back: update paused: no room\n"},
		{swarm.UpdateStateCompleted, "update completed", "1 task\n  web0.1 "},
	} {
		all := runningCluster(1, 1, 1)
		all[1].(*cluster.Service).UpdateStatus = &swarm.UpdateStatus{State: c.state, Message: c.message}
		snap := snapshotOf(t, all)
		e := New(snap, func(string) []orchestrator.Decision { return nil }, time.Now())
		svc := snap.ServiceNamed("web0")
		if got := e.Summary(svc, 1); !strings.Contains(got, c.want) {
			t.Errorf("%s: want %q in:\n%s", c.state, c.want, got)
		}
		got := e.Service(svc, 1, false).Text
		if want := c.state != swarm.UpdateStateCompleted; strings.Contains(got, c.want) != want {
			t.Errorf("%s, verbose: %q is there: want %v in:\n%s", c.state, c.want, want, got)
		}
	}
}

func TestSummaryGivesTheErrorAsTheCauseOfARejection(t *testing.T) {
	all := runningCluster(1, 1, 1)
	task := all[2].(*cluster.Task)
	task.Status.State, task.Status.Err = swarm.TaskStateRejected, "No such image: web:2"
	snap := snapshotOf(t, all)
	placed := &scheduler.Decision{Nodes: 1, Winners: []scheduler.Choice{{NodeID: task.NodeID}}}
	recorded := []orchestrator.Decision{{Kind: orchestrator.Place, Placement: placed}}
	e := New(snap, func(string) []orchestrator.Decision { return recorded }, time.Now())
	const want = "web0.1  rejected on vm0: No such image: web:2\n"
	if got := e.Summary(snap.ServiceNamed("web0"), 1); !strings.Contains(got, want) {
		t.Errorf("want %q in:\n%s", want, got)
	}
}

// BenchmarkSummary is what "service explain" costs the leader of 1,000 nodes with 100,000 tasks.
func BenchmarkSummary(b *testing.B) {
	for _, services := range []int{1, 1000} {
		b.Run(fmt.Sprint("services=", services), func(b *testing.B) {
			all := runningCluster(1000, services, 100_000/services)
			// The tasks of a real cluster are scattered in memory.
			rand.New(rand.NewPCG(1, 1)).Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
			for i, o := range all {
				if t, ok := o.(*cluster.Task); ok {
					all[i] = new(*t)
				}
			}
			snap := snapshotOf(b, all)
			var placed []string
			for t := range snap.TasksOfService(snap.ServiceNamed("web0").ID) {
				placed = append(placed, t.ID)
			}
			decisions := func(id string) []orchestrator.Decision { // the leader searches the service's records
				return []orchestrator.Decision{{Kind: orchestrator.Place, Tasks: placed[slices.Index(placed, id):]}}
			}
			index := NewIndex(snap)
			for b.Loop() {
				index.Summary(snap, decisions, snap.ServiceNamed("web0"), DefaultTasks)
			}
		})
	}
}

func TestUnevenPlacementIsNamed(t *testing.T) {
	all := runningCluster(3, 1, 30)
	svc, last := all[3].(*cluster.Service), all[len(all)-1].(*cluster.Task)
	uneven := &scheduler.Uneven{Most: "vm2", MostTasks: 5, Fewest: "vm1", FewestTasks: 1}
	decisions := func(id string) []orchestrator.Decision {
		if id != last.ID {
			return nil
		}
		d := &scheduler.Decision{Placed: 8, Nodes: 3, WinnerNodes: 2, Uneven: uneven}
		return []orchestrator.Decision{{Kind: orchestrator.Place, Placement: d}}
	}
	if e := New(snapshotOf(t, all), decisions, time.Now()); e.Service(svc, 0, true).Unevenness != "" ||
		strings.Contains(e.Task(last).Text, "rebalance") {
		t.Error("the nodes are even by now, but the note is still there")
	}
	all[5].(*cluster.Task).NodeID = all[2].ObjectID() // from vm1 to vm2
	snap := snapshotOf(t, all)
	e := New(snap, decisions, time.Now())
	const want = "Swarm's rule placed 8 new tasks of web0 unevenly: vm2 ended with 5 tasks of this service, and vm1 with 1."
	for _, text := range []string{
		e.Service(svc, 2, true).Text, e.Service(svc, MaxTasks, false).Text, e.Service(svc, 0, true).Unevenness,
		e.Task(last).Text, NewIndex(snap).Summary(snap, decisions, svc, 2),
	} {
		if strings.Count(text, want) != 1 || strings.Contains(text, " evenly") ||
			!strings.Contains(text, "rebalance web0") || !strings.Contains(text, "--strategy even") {
			t.Errorf("got:\n%s", text)
		}
	}

	c := &cluster.Cluster{}
	c.ID, c.Spec.Name, c.Spec.Labels = "c", cluster.ClusterName, map[string]string{scheduler.LabelStrategy: "even"}
	svc.Spec.Mode = swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{}}
	text := New(snapshotOf(t, append(all, c)), decisions, time.Now()).Task(last).Text
	if !strings.HasSuffix(text, want+"\n") {
		t.Errorf("a job in a cluster with the strategy even needs no advice:\n%s", text)
	}

	uneven.Label, uneven.Most, uneven.Fewest = "node.labels.zone", "a", "b"
	for i, zone := range []string{"a", "b", "a"} {
		all[i].(*cluster.Node).Spec.Labels = map[string]string{"zone": zone}
	}
	last.Spec.Placement = &swarm.Placement{
		Preferences: []swarm.PlacementPreference{{Spread: &swarm.SpreadOver{SpreadDescriptor: uneven.Label}}},
	}
	if text := New(snapshotOf(t, all), decisions, time.Now()).Task(last).Text; !strings.Contains(text, `"a" ended`) {
		t.Errorf("the zones are uneven:\n%s", text)
	}
}
