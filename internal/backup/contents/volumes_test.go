package contents

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestEveryOmittedVolumeIsReported(t *testing.T) {
	with := func(name string, d mount.Driver) *cluster.Service {
		m := volume(name)
		m.VolumeOptions = &mount.VolumeOptions{DriverConfig: &d}
		return service("s", "", m)
	}
	db, hostDir := service("s", "", volume("db")), with("db", mount.Driver{Options: map[string]string{"device": "/srv"}})
	ended := running(db, "gone")
	ended.DesiredState, ended.Status.State = swarm.TaskStateComplete, swarm.TaskStateComplete
	scaledDown := running(db, "")
	scaledDown.DesiredState, scaledDown.Status.State = swarm.TaskStateRemove, swarm.TaskStateShutdown
	scaledDown.Labels = map[string]string{cluster.LabelVolumeNode: "gone"}
	givenUp := running(db, "")
	givenUp.Status.State, givenUp.Labels = swarm.TaskStatePending, map[string]string{cluster.LabelVolumeNode: ""}
	copied := &cluster.Volume{Name: "db", Copies: []cluster.StandbyCopy{{Node: "a", From: "gone", Taken: time.Now()}}}
	up := func(size int64) *cluster.Node {
		n := node("a")
		n.Description = cluster.WithVolumes(n.Description, []cluster.NodeVolume{{Name: "db", Size: size}})
		n.Description = cluster.WithFeatureLevel(n.Description, 3)
		return n
	}
	down := func(size int64) *cluster.Node { n := up(size); n.Status.State = swarm.NodeStateDown; return n }
	unmeasured := down(0) // 0.3 reported this size for minutes after the first write
	unmeasured.Description = cluster.WithFeatureLevel(unmeasured.Description, 2)
	// ran returns a task of db in a slot, which has had a container on the node.
	ran := func(slot int, node string, desired swarm.TaskState) *cluster.Task {
		t := running(db, node)
		t.Slot, t.DesiredState, t.Status.ContainerStatus = slot, desired, &swarm.ContainerStatus{ContainerID: "c"}
		if desired != swarm.TaskStateRunning {
			t.Status.State = swarm.TaskStateShutdown
		}
		return t
	}
	bare := node("b") // it reports that it has no volumes
	bare.Description = cluster.WithFeatureLevel(bare.Description, 3)
	const removed = swarm.TaskStateRemove
	replicas, starting := service("s", "", volume("db")), running(db, "b")
	replicas.Spec.Mode.Replicated, starting.Status.State = &swarm.ReplicatedService{}, swarm.TaskStatePreparing
	lost := running(db, "")
	lost.Slot, lost.Status.State, lost.Labels = 2, swarm.TaskStatePending, scaledDown.Labels
	lost.Details = &cluster.StatusDetails{Cause: cluster.CauseVolumeLost}
	// An update has a task that knows its node, and has no container yet.
	updated, before := *starting, ran(1, "b", swarm.TaskStateShutdown)
	updated.ID, updated.Labels = "updated", map[string]string{cluster.LabelVolumeNode: "b"}
	withOther := *before
	withOther.Spec = service("s", "", volume("other")).Spec.TaskTemplate
	global, job, byNode := service("s", "", volume("db")), service("s", "", volume("db")),
		service("s", "", volume("db{{.Node.ID}}"))
	global.Spec.Mode.Global, byNode.Spec.Mode.Global = &swarm.GlobalService{}, &swarm.GlobalService{}
	job.Spec.Mode.ReplicatedJob = &swarm.ReplicatedJob{}
	onA, drained := ran(0, "a", swarm.TaskStateRunning), ran(0, "b", swarm.TaskStateShutdown)
	drainedByNode := *drained
	drainedByNode.Spec = byNode.Spec.TaskTemplate
	skipped := &cluster.Volume{Name: "db", Outdated: []cluster.OutdatedVolume{{Node: "x", MovedTo: "x"}},
		Hostnames: map[string]string{"x": "vm2"}}
	for _, c := range []struct {
		name     string
		objects  objects
		excluded []string
		want     string
	}{
		{"a job's node is removed", objects{db, ended}, nil, "lost db"},
		{"scaled to 0", objects{db, scaledDown}, nil, "lost db"},
		{"only a standby copy is left", objects{db, node("a"), copied}, nil, "lost db"},
		{"imported or made anew", objects{job, ended, copied, up(1)}, nil, "save db"},
		// The backup asks the node for each volume to save, and is incomplete if that has gone.
		{"deleted at scale 0", objects{replicas, bare, ran(1, "b", removed)}, nil, "save db"},
		{"deleted after a job", objects{db, bare, ran(1, "b", swarm.TaskStateComplete)}, nil, "save db"},
		{"deleted and excluded", objects{db, bare, ran(1, "b", removed)}, []string{"db"}, "cache volume db on b"},
		{"one of two deleted", objects{replicas, up(1), bare, ran(1, "a", removed), ran(2, "b", removed)}, nil,
			"save db, save db"},
		{"deleted after scaling down", objects{replicas, up(1), bare, ran(1, "a", swarm.TaskStateRunning),
			ran(2, "b", removed)}, nil, "save db"},
		{"deleted on a drained node", objects{global, up(1), bare, onA, drained}, nil, "save db, save db"},
		{"deleted and named after the node", objects{byNode, bare, &drainedByNode}, nil, "save dbb"},
		{"a drained node is removed", objects{global, up(1), onA, drained}, nil, "save db"},
		{"skipped by a recovery", objects{global, up(1), onA, skipped}, nil, "save db, missing volume db on vm2"},
		{"skipped, and the service is removed", objects{up(1), skipped}, nil, "save db"},
		{"not made yet", objects{replicas, bare, starting}, nil, "without volume db"},
		{"one of two nodes is removed", objects{replicas, up(1), ran(1, "a", swarm.TaskStateRunning), lost}, nil,
			"save db, lost db"},
		{"added by an update", objects{replicas, bare, &withOther, &updated}, nil, "without volume db"},
		{"deleted before an update", objects{replicas, bare, before, &updated}, nil, "save db"},
		{"given up", objects{db, ended, givenUp}, nil, "without volume db"},
		{"no trace", objects{db}, nil, "without volume db"},
		{"the service is removed too", objects{node("a"), copied}, nil, ""},
		{"another driver", objects{with("v{{.Task.Slot}}", mount.Driver{Name: "ceph"})}, nil,
			"without /v{{.Task.Slot}} in service s"},
		{"of one task", objects{with("v{{.Task.ID}}", mount.Driver{})}, nil, ""},
		{"declared as a directory", objects{hostDir, up(1)}, nil, "save db, missing /db in service s"},
		{"a directory of a node that is down", objects{hostDir, down(1)}, nil,
			"without volume db on a, missing /db in service s"},
		{"down, unused and empty", objects{down(0)}, nil, "without volume db on a"},
		{"down since 0.3", objects{unmeasured}, nil, "save db"},
		{"down and unused", objects{down(1)}, nil, "save db"},
		{"down and empty", objects{db, down(0)}, nil, "save db"},
		{"excluded", objects{up(1)}, []string{"db", "typo"}, "cache volume db on a, warning"},
		{"mistyped", objects{up(1)}, []string{"typo"}, "save db, warning"},
	} {
		txn, state := &cluster.Txn{Time: time.Now()}, cluster.NewState()
		for _, o := range c.objects {
			txn.Changes = append(txn.Changes, cluster.CreateOf(o))
		}
		if _, err := state.Apply(txn, 1); err != nil {
			t.Fatal(err)
		}
		p := Of(state.Snapshot(), Facts{}, c.excluded...)
		var got []string
		for _, v := range slices.Concat(p.Groups...) {
			got = append(got, map[bool]string{false: "save ", true: "lost "}[p.Removed[v.NodeID]]+v.Name)
		}
		for _, o := range p.LeftOut {
			if !strings.HasPrefix(o.What, "image ") {
				got = append(got, fmt.Sprint(map[bool]string{false: "without ", true: "cache "}[o.Cache], o.What))
			}
		}
		for _, o := range p.Missing {
			got = append(got, "missing "+o.What)
		}
		if p.Excludes != slices.Contains(c.excluded, "db") {
			t.Errorf("%s: Excludes is %v", c.name, p.Excludes)
		}
		for range p.Warnings {
			got = append(got, "warning")
		}
		if got := strings.Join(got, ", "); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestAtScaleZeroOnlyTheLastReplicasNeedTheirVolumes(t *testing.T) {
	// The slot 2 was removed a day before the slot 1.
	for previous, want := range map[uint64]string{1: "a", 2: "a b", 0: "a b"} {
		state, s := cluster.NewState(), service("s", "", volume("db"))
		s.PreviousSpec = &swarm.ServiceSpec{}
		s.PreviousSpec.Mode.Replicated = &swarm.ReplicatedService{Replicas: &previous}
		for i, id := range []string{"a", "b"} {
			task := running(s, id)
			task.Slot, task.DesiredState, task.UpdatedAt = i+1, swarm.TaskStateRemove, time.Now().AddDate(0, 0, -i)
			task.Status.State = swarm.TaskStateShutdown
			task.Status.ContainerStatus = &swarm.ContainerStatus{ContainerID: "c"}
			state.Restore(node(id))
			state.Restore(task)
		}
		if got := strings.Join(homes(state.Snapshot(), s, "db"), " "); got != want {
			t.Errorf("scaled from %d: got %q, want %q", previous, got, want)
		}
	}
}
