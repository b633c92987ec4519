package explain

import (
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/orchestrator"
	"github.com/miniswarm/miniswarm/scheduler"
)

// A waiting task is decided on again with every change of the cluster.
func TestEqualDecisionsAreWrittenOnce(t *testing.T) {
	began := time.Date(2026, 11, 26, 1, 2, 3, 0, time.UTC)
	wait := func(i int, why string) orchestrator.Decision {
		return orchestrator.Decision{
			Kind:   orchestrator.Wait,
			Reason: why,
			Placement: &scheduler.Decision{
				Service: "web",
				Wanted:  1,
				Index:   uint64(i),
				Time:    began.Add(time.Duration(i) * time.Second),
			},
		}
	}
	decisions := []orchestrator.Decision{
		{Kind: orchestrator.ScaleUp, Reason: "slot 1 of web is empty"},
		wait(1, "too little memory"), wait(4, "too little memory"), wait(9, "too little memory"),
		wait(10, "no node"), wait(12, "too little memory"),
		{Kind: orchestrator.Release, Reason: "the restart delay has passed"},
	}
	var b strings.Builder
	(&Explainer{}).writeRecorded(&b, &cluster.Task{}, decisions)
	const want = `  scale-up: slot 1 of web is empty
  wait: too little memory (3 times since 2026-11-26T01:02:04Z)
  wait: no node
  wait: too little memory
  allowed to start: the restart delay has passed
`
	if b.String() != want {
		t.Errorf("got\n%swant\n%s", b.String(), want)
	}
}

func TestNextReplicaIsInTheFirstFreeSlot(t *testing.T) {
	svc := &cluster.Service{}
	svc.ID = "svc1"
	var changes []cluster.Change
	for id, slot := range map[string]int{"t1": 1, "t2": 2, "t3": 3} {
		task := &cluster.Task{}
		task.ID, task.ServiceID, task.Slot, task.DesiredState = id, svc.ID, slot, swarm.TaskStateRunning
		if slot == 2 {
			task.DesiredState = swarm.TaskStateShutdown
		}
		changes = append(changes, cluster.CreateOf(task))
	}
	state := cluster.NewState()
	if _, err := state.Apply(&cluster.Txn{Changes: append(changes, cluster.CreateOf(svc))}, 1); err != nil {
		t.Fatal(err)
	}
	if got := New(state.Snapshot(), nil, time.Now()).nextReplica(svc).Slot; got != 2 {
		t.Errorf("slot %d", got)
	}
}

func TestChoice(t *testing.T) {
	choice := func(node string, serviceTasks int) scheduler.Choice {
		return scheduler.Choice{NodeID: node, ServiceTasks: serviceTasks}
	}
	zones := &swarm.Placement{
		Preferences: []swarm.PlacementPreference{{Spread: &swarm.SpreadOver{SpreadDescriptor: "node.labels.zone"}}},
	}
	for _, c := range []struct {
		name      string
		decision  scheduler.Decision
		placement *swarm.Placement
		want      string
	}{
		{"an empty node", scheduler.Decision{Placed: 1, Nodes: 2, Winners: []scheduler.Choice{choice("a", 0)},
			WinnerNodes: 1}, nil,
			"chosen because that node had no active task of this service"},
		{"the fewest tasks", scheduler.Decision{Placed: 1, Nodes: 2, Winners: []scheduler.Choice{choice("a", 1)},
			WinnerNodes: 1,
			RunnersUp:   []scheduler.Choice{choice("b", 2)}}, nil,
			"chosen because that node had the fewest tasks of this service (1)"},
		{"one suitable node", scheduler.Decision{Placed: 3, Nodes: 3, Winners: []scheduler.Choice{choice("a", 1)},
			WinnerNodes: 1,
			Rejected:    []scheduler.Rejection{{Filter: scheduler.FilterReady, Nodes: 2}}}, nil,
			"no other node was suitable"},
		{"several tasks at once", scheduler.Decision{Placed: 5, Nodes: 2,
			Winners: []scheduler.Choice{choice("b", 0), choice("a", 1)}, WinnerNodes: 2}, nil,
			"to spread 5 new tasks evenly over 2 nodes"},
		{"more nodes than are recorded", scheduler.Decision{Placed: 50, Nodes: 50,
			Winners: []scheduler.Choice{choice("b", 0)}, WinnerNodes: 50}, nil,
			"to spread 50 new tasks evenly over 50 nodes"},
		{"failures elsewhere", scheduler.Decision{Placed: 1, Nodes: 2, Winners: []scheduler.Choice{choice("a", 3)},
			WinnerNodes: 1,
			RunnersUp:   []scheduler.Choice{choice("b", 0)}}, nil,
			"the service failed less often there than on other nodes"},
		{"a spread preference", scheduler.Decision{Placed: 1, Nodes: 2, Winners: []scheduler.Choice{choice("a", 3)},
			WinnerNodes: 1,
			RunnersUp:   []scheduler.Choice{choice("b", 0)}}, zones,
			"to spread the service over node.labels.zone"},
		{"another node", scheduler.Decision{Placed: 1, Nodes: 2, Winners: []scheduler.Choice{choice("b", 0)},
			WinnerNodes: 1}, nil, ""},
	} {
		if got := Choice(&c.decision, "a", c.placement); got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}

func TestNextNode(t *testing.T) {
	for _, c := range []struct{ why, want string }{
		{"vm1 has the fewest tasks of this service: 1, others have 2",
			"vm1: it has the fewest tasks of this service: 1, others have 2"},
		{"vm1 is the only suitable node", "vm1: it is the only suitable node"},
		{"vm1 and vm2 are equally suitable; the lower node id decides",
			"vm1: vm1 and vm2 are equally suitable; the lower node id decides"},
	} {
		d := scheduler.Decision{Winners: []scheduler.Choice{{NodeID: "node1", Hostname: "vm1"}}, Why: c.why}
		if got := nextNode(&d); got != c.want {
			t.Errorf("%q, want %q", got, c.want)
		}
	}
}

// "task explain" also takes a task that was replaced. The tasks after it have not failed before it.
func TestEarlierFailuresAreOlderThanTheTask(t *testing.T) {
	svc := &cluster.Service{}
	svc.ID = "svc1"
	state := cluster.NewState()
	began := time.Unix(1000, 0)
	for i, o := range []cluster.Object{svc, failedTask("t1", "svc1"), failedTask("t2", "svc1"), failedTask("t3", "svc1")} {
		txn := &cluster.Txn{
			Time:    began.Add(time.Duration(i) * time.Minute),
			Changes: []cluster.Change{cluster.CreateOf(o)},
		}
		if _, err := state.Apply(txn, uint64(i+1)); err != nil {
			t.Fatal(err)
		}
	}
	snap := state.Snapshot()
	e := New(snap, nil, began.Add(time.Hour))
	for id, want := range map[string]string{"t1": "", "t2": "1 task failed before", "t3": "2 tasks failed before"} {
		if got, _, _ := strings.Cut(e.earlierFailures(snap.Task(id)), ","); got != want {
			t.Errorf("%s: %q, want %q", id, got, want)
		}
	}
}

func failedTask(id, serviceID string) *cluster.Task {
	t := &cluster.Task{}
	t.ID, t.ServiceID, t.Slot, t.Status.State = id, serviceID, 1, swarm.TaskStateFailed
	return t
}

func TestTheNextReplicaDoesNotLeaveItsVolume(t *testing.T) {
	svc, n := &cluster.Service{}, &cluster.Node{}
	svc.ID, svc.Spec.Mode.Replicated = "db", &swarm.ReplicatedService{Replicas: new(uint64(1))}
	svc.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Mounts: []mount.Mount{{Type: "volume", Source: "data"}}}
	n.ID, n.Status.State, n.Spec.Availability = "vm1", swarm.NodeStateReady, swarm.NodeAvailabilityActive
	state, txn := cluster.NewState(), &cluster.Txn{Changes: []cluster.Change{cluster.CreateOf(svc), cluster.CreateOf(n)}}
	if _, err := state.Apply(txn, 1); err != nil {
		t.Fatal(err)
	}
	for _, compact := range []bool{true, false} {
		text := New(state.Snapshot(), nil, time.Now()).Service(svc, 1, compact).Text
		if strings.Contains(text, "next replica") || !strings.Contains(text, "only on that volume's node") {
			t.Errorf("got\n%s", text)
		}
	}
}
