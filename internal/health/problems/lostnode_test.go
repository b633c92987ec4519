package problems

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/simulate"
)

func TestAdviceForADeadNodeNamesItsVolumes(t *testing.T) {
	s := &cluster.Service{}
	s.ID, s.Spec.Name, s.Spec.Mode.Replicated = "db", "db", &swarm.ReplicatedService{}
	s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Mounts: []mount.Mount{{Type: "volume", Source: "data"}}}
	w := simulate.New(simulate.Options{})
	step := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		for range w.Until(w.Now().Add(time.Minute)) {
		}
	}
	step(w.Join(make([]simulate.Machine, 2)...))
	step(w.Commit(cluster.CreateOf(s)))
	nodes, err := simulate.FindNodes(w.Frame(), "node1", "node2")
	w.Fail(nodes[0])
	step(err)
	expect := func(want string) {
		t.Helper()
		if got := Nodes(w.Snapshot())[0].Cure; !strings.Contains(got, "db.1 waits for its volume data on node1") ||
			!strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	expect("no standby copy")
	expect("recover from a backup with 'miniswarm volume import data NODE --from-backup FILE --key-file KEY'; " +
		"to give up the data")
	standby := cluster.StandbyCopy{From: nodes[0].ID, Node: nodes[1].ID, Taken: w.Now()}
	step(w.Commit(cluster.CreateOf(&cluster.Volume{Name: "data", Copies: []cluster.StandbyCopy{standby}})))
	expect("volume move --from-copy data node2")
}

func TestANodeThatHasLeftIsNoFailure(t *testing.T) {
	n := &cluster.Node{}
	n.ID, n.Description.Hostname = "n", "vm2"
	n.Status = swarm.NodeStatus{State: swarm.NodeStateDown, Message: cluster.NodeLeftMessage}
	want := Warn("nodes", "Run 'miniswarm node rm vm2'.", "vm2 has left the cluster")
	if got := Nodes(snapshot(t, time.Now(), cluster.CreateOf(n)))[0]; !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestNodesThatShareANameAreFound(t *testing.T) {
	var changes []cluster.Change
	for i, state := range []swarm.NodeState{swarm.NodeStateReady, swarm.NodeStateReady, swarm.NodeStateDown} {
		n := &cluster.Node{}
		n.ID, n.Description.Hostname = fmt.Sprint("n", i), "ubuntu"
		n.Status = swarm.NodeStatus{State: state, Addr: fmt.Sprint("10.0.0.", i)}
		changes = append(changes, cluster.CreateOf(n))
	}
	if got := fmt.Sprint(Nodes(snapshot(t, time.Now(), changes...))); !strings.Contains(got, "(10.0.0.0, 10.0.0.1)") {
		t.Errorf("two ready nodes: %s", got)
	}
	if got := sharedNames(snapshot(t, time.Now(), changes[1:]...)); got != nil {
		t.Errorf("a machine that has joined again: %v", got)
	}
}
