package volumehistory

import (
	"cmp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

var now = time.Unix(1e9, 0)

func node(id, hostname string, state swarm.NodeState, volumes ...string) *cluster.Node {
	n := &cluster.Node{DataAddr: id}
	n.ID, n.Status.State, n.Description.Hostname = id, state, hostname
	for _, name := range volumes {
		n.Description = cluster.WithVolumes(n.Description, append(n.Volumes(), cluster.NodeVolume{Name: name, Size: 1}))
	}
	return n
}

func proofs(ids ...string) (nodes []protocol.NodeProof) {
	for _, id := range ids {
		nodes = append(nodes, proofOf(&cluster.Cluster{}, id))
	}
	return nodes
}

func TestAProofNeedsTheManagersToken(t *testing.T) {
	if c := (&cluster.Cluster{JoinTokens: swarm.JoinTokens{Manager: "secret"}}); proofOf(c, "a") == proofs("a")[0] {
		t.Error("a worker can compute the proof")
	}
}

// Each case has a cluster in which a replica expects the volume db on node a, and a machine that presents a history.
func TestAdopt(t *testing.T) {
	const down, ready = swarm.NodeStateDown, swarm.NodeStateReady
	type history = protocol.VolumeHistory
	moved := map[string]protocol.VolumeMove{"db": {To: "b", Since: now}}
	released := map[string]protocol.VolumeMove{"db": {To: "b", Since: now, Released: true}}
	outdated := func(from, to string, since time.Time) *cluster.Volume {
		return &cluster.Volume{Name: "db", Outdated: []cluster.OutdatedVolume{{Node: from, MovedTo: to, Since: since}}}
	}
	same, emptied := node("a", "vm1", ready, "db"), node("a", "vm1", ready)
	joined, renamed := node("new", "vm1", ready, "db"), node("new", "vm9", ready, "db")
	for name, tc := range map[string]struct {
		a       swarm.NodeState
		record  *cluster.Volume
		machine *cluster.Node
		history history
		// want is where the data of a is afterwards, and the nodes on which the volume is outdated.
		want string
	}{
		"the same epoch":           {machine: same, history: history{Epoch: 2, Moved: moved}, want: "a"},
		"another cluster":          {machine: same, history: history{ClusterID: "other", Moved: moved}, want: "a"},
		"a lost move":              {machine: same, history: history{Moved: moved}, want: "b a"},
		"the old copy was deleted": {machine: emptied, history: history{Moved: released}, want: "b a"},
		"the name is in use again": {machine: same, history: history{Moved: released}, want: "a"},
		"a move that is known": {
			record: outdated("a", "c", now), machine: same, history: history{Moved: moved}, want: "c a",
		},
		"moved on": {
			record: outdated("b", "c", now.Add(time.Hour)), machine: same, history: history{Moved: moved}, want: "c a b",
		},
		"moved back since": {
			record: outdated("b", "a", now.Add(time.Hour)), machine: same, history: history{Moved: moved}, want: "a b",
		},
		"a lost move back": {
			record: outdated("b", "a", now.Add(-time.Hour)), machine: same, history: history{Moved: moved}, want: "b a",
		},
		"joined again": {a: down, machine: joined, history: history{Epoch: 2}, want: "new a"},
		"joined after the backup": {
			a: swarm.NodeStateUnknown, machine: joined, history: history{Nodes: proofs("x", "a")}, want: "new a",
		},
		"joined with a lost move": {a: down, machine: joined, history: history{Moved: moved}, want: "b a new"},
		"joined with a move that was undone": {
			a: down, machine: joined, history: history{Epoch: 2, Moved: moved}, want: "new a",
		},
		"joined with an old copy": {
			a: down, record: outdated("a", "b", now), machine: renamed, history: history{Epoch: 2}, want: "b a new",
		},
		"another node's id": {
			a: down, machine: joined, history: history{Epoch: 2, Nodes: []protocol.NodeProof{{ID: "a"}}}, want: "a",
		},
		"another node's id, with a move": {
			a: down, machine: joined, history: history{Moved: moved, Nodes: []protocol.NodeProof{{ID: "a"}}}, want: "a new",
		},
		"joined with data that had moved there": {
			a: down, record: outdated("b", "a", now), machine: joined, history: history{Epoch: 2}, want: "new a b",
		},
		"a new machine":                {a: down, machine: joined, history: history{Nodes: []protocol.NodeProof{}}, want: "a"},
		"joined without the volume":    {a: down, machine: node("new", "vm1", ready), history: history{Epoch: 2}, want: "a"},
		"a clone beside its original":  {machine: joined, history: history{Epoch: 2}, want: "a"},
		"a clone with another name":    {a: down, machine: renamed, history: history{Epoch: 2}, want: "a"},
		"a clone that has an old mark": {machine: joined, history: history{Moved: moved}, want: "a new"},
	} {
		c, task := &cluster.Cluster{Epoch: 2}, &cluster.Task{}
		c.ID, task.ID, task.NodeID = "cluster", "task", "a"
		task.Spec.ContainerSpec = &swarm.ContainerSpec{Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: "db"}}}
		state := cluster.NewState()
		for _, o := range []cluster.Object{c, task, node("a", "vm1", cmp.Or(tc.a, ready), "db")} {
			state.Restore(o)
		}
		if tc.record != nil {
			state.Restore(tc.record)
		}
		h := tc.history
		if h.ClusterID, h.Hostname = cmp.Or(h.ClusterID, c.ID), "vm1"; h.Nodes == nil {
			h.Nodes = proofs("a")
		}
		for range 2 { // a hello may be repeated
			txn := &cluster.Txn{Time: now, Changes: Adopt(state.Snapshot(), tc.machine, h, now)}
			if _, err := state.Apply(txn, state.Index()+1); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			v := state.Snapshot().Volume("db")
			if v.OutdatedOn("b") && v.Follow("b") != v.Follow("a") {
				t.Errorf("%s: an earlier move still leads to %s", name, v.Follow("b"))
			}
			got := slices.DeleteFunc([]string{"a", "b", "c", "new"}, func(id string) bool { return !v.OutdatedOn(id) })
			if got := strings.Join(append([]string{v.Follow("a")}, got...), " "); got != tc.want {
				t.Errorf("%s: got %q, want %q", name, got, tc.want)
			}
		}
		if state.Snapshot().Node("a").Status.State == swarm.NodeStateUnknown {
			t.Errorf("%s: the cluster still waits for the former node", name)
		}
		if _, has := state.Snapshot().Node("a").Volume("db"); has && strings.HasPrefix(tc.want, "new") {
			t.Errorf("%s: the volume is listed twice", name)
		}
	}
}

func TestAMachineThatJoinsAgainKeepsItsStandbyCopies(t *testing.T) {
	c, state := &cluster.Cluster{}, cluster.NewState()
	c.ID = "cluster"
	state.Restore(c)
	copies := []cluster.StandbyCopy{{From: "a", Node: "b"}, {From: "c", Node: "d"}}
	state.Restore(&cluster.Volume{Name: "db", Copies: copies})
	state.Restore(&cluster.Volume{Name: "web", Copies: []cluster.StandbyCopy{{From: "b", Node: "a"}}})
	h := protocol.VolumeHistory{ClusterID: c.ID, Nodes: proofs("a"), Hostname: "vm1"}
	changes := Adopt(state.Snapshot(), node("new", "vm1", swarm.NodeStateReady, "db"), h, now)
	if _, err := state.Apply(&cluster.Txn{Time: now, Changes: changes}, 1); err != nil {
		t.Fatal(err)
	}
	if db, web := state.Snapshot().Volume("db").Copies[0], state.Snapshot().Volume("web").Copies[0]; db.From != "new" ||
		web.Node != "new" {
		t.Errorf("the copies are %+v and %+v", db, web)
	}
	if other := state.Snapshot().Volume("db").Copies[1]; other.From != "c" {
		t.Errorf("the copy of another node's volume is now %+v", other)
	}
}

// 'recover --all' has run on the machine of node a, and has restored the volume of node b. The replica of a would
// otherwise run on the data of another replica.
func TestARestoredVolumeDoesNotPassForTheMachinesFormerOne(t *testing.T) {
	c, task, state := &cluster.Cluster{Epoch: 2}, &cluster.Task{}, cluster.NewState()
	c.ID, task.ID, task.Labels = "cluster", "task", map[string]string{cluster.LabelVolumeNode: "a"}
	task.Spec.ContainerSpec = &swarm.ContainerSpec{Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: "db"}}}
	state.Restore(c)
	state.Restore(task)
	state.Restore(&cluster.Volume{Name: "db", Outdated: []cluster.OutdatedVolume{{Node: "b", MovedTo: "new"}}})
	h := protocol.VolumeHistory{ClusterID: c.ID, Nodes: proofs("a"), Hostname: "vm1"}
	changes := Adopt(state.Snapshot(), node("new", "vm1", swarm.NodeStateReady, "db"), h, now)
	if _, err := state.Apply(&cluster.Txn{Time: now, Changes: changes}, 1); err != nil {
		t.Fatal(err)
	}
	if v := state.Snapshot().Volume("db"); v.Follow("a") != "a" || v.Follow("b") != "new" {
		t.Errorf("the moves are %+v", v.Outdated)
	}
}

func TestAVolumeThatTheClusterHasNeverUsedGetsNoRecord(t *testing.T) {
	c, state := &cluster.Cluster{}, cluster.NewState()
	c.ID = "cluster"
	state.Restore(c)
	h := protocol.VolumeHistory{ClusterID: c.ID, Nodes: proofs("a"), Hostname: "vm1"}
	if changes := Adopt(state.Snapshot(), node("new", "vm1", swarm.NodeStateReady, "db"), h, now); len(changes) > 0 {
		t.Errorf("got the changes %+v", changes)
	}
}

// The backup has only a record of the node that the machine was before its last join.
func TestAnOldCopyStaysOutdatedOnARemovedNodesMachine(t *testing.T) {
	c, state := &cluster.Cluster{Epoch: 2}, cluster.NewState()
	c.ID = "cluster"
	state.Restore(c)
	state.Restore(&cluster.Volume{Name: "db", Outdated: []cluster.OutdatedVolume{{Node: "a", MovedTo: "b"}}})
	n := node("new", "vm1", swarm.NodeStateReady, "db")
	h := protocol.VolumeHistory{ClusterID: c.ID, Nodes: proofs("x", "a"), Hostname: "vm1"}
	if _, err := state.Apply(&cluster.Txn{Time: now, Changes: Adopt(state.Snapshot(), n, h, now)}, 1); err != nil {
		t.Fatal(err)
	}
	if moved := Of(state.Snapshot(), n).Moved; moved["db"].To != "b" {
		t.Errorf("the node is sent the moves %+v", moved)
	}
}

func TestMergeKeepsWhatTheClusterHasForgotten(t *testing.T) {
	stored := protocol.VolumeHistory{ClusterID: "c", Nodes: proofs("a"), Moved: map[string]protocol.VolumeMove{
		"deleted": {To: "b"}, "db": {To: "b"},
	}}
	sent := protocol.VolumeHistory{
		ClusterID: "c", Nodes: proofs("new"), Moved: map[string]protocol.VolumeMove{"db": {To: "c"}},
	}
	got := Merge(stored, sent)
	if !got.Moved["deleted"].Released || got.Moved["db"] != sent.Moved["db"] ||
		!slices.Equal(got.Nodes, proofs("new", "a")) {
		t.Errorf("got %+v", got)
	}
	sent.ClusterID = "other"
	if got := Merge(stored, sent); len(got.Moved) != 1 || len(got.Nodes) != 1 {
		t.Errorf("in another cluster, got %+v", got)
	}
}
