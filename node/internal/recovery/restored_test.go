package recovery

import (
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/backup/archive"
	"github.com/miniswarm/miniswarm/internal/backup/contents"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/volume/volumelist"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
	"github.com/miniswarm/miniswarm/raftstore"
)

func TestVolumesOfOneNameComeFromOneNode(t *testing.T) {
	chosen := oneOfEachName(cluster.NewState().Snapshot(), []archive.Volume{
		{Name: "data", NodeID: "a", Size: 9}, {Name: "wal", NodeID: "a", Size: 1},
		{Name: "data", NodeID: "b", Size: 5}, {Name: "wal", NodeID: "b", Size: 2},
	})
	if len(chosen) != 2 || chosen[0].NodeID != "a" || chosen[1].NodeID != "a" {
		t.Errorf("chosen: %+v", chosen)
	}
}

// If they came from two nodes, both of these would need a successor, and each would lack a volume.
func TestAGlobalServicesVolumeComesFromTheNodeOfTheFirstReplica(t *testing.T) {
	state, s := cluster.NewState(), &cluster.Service{}
	s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Mounts: []mount.Mount{{Type: "volume", Source: "slots"}}}
	var volumes []archive.Volume
	for i, node := range []string{"small", "large"} {
		task := volumeplace.Sample(s, i+1)
		task.ID, task.NodeID = node, node
		state.Restore(task)
		volumes = append(volumes, archive.Volume{Name: "slots", NodeID: node},
			archive.Volume{Name: "global", NodeID: node, Size: int64(i)})
	}
	if chosen := oneOfEachName(state.Snapshot(), volumes); chosen[0].NodeID != "small" || chosen[1].NodeID != "small" {
		t.Errorf("chosen: %+v", chosen)
	}
}

// Removing a constraint gives up the data that a replica waits for.
func TestTheReportDoesNotAdviseToGiveUpData(t *testing.T) {
	data, wal := archive.Volume{Name: "data", NodeID: "a"}, archive.Volume{Name: "wal", NodeID: "a"}
	for _, volumes := range [][]archive.Volume{{data, wal}, {data}, {}} {
		state, c, s, n := cluster.NewState(), &cluster.Cluster{}, &cluster.Service{}, &cluster.Node{}
		c.ID, c.Spec.Name = "cluster", cluster.ClusterName
		s.ID, s.Spec.Name, s.Spec.Mode.Replicated = "service", "db", &swarm.ReplicatedService{Replicas: new(uint64(1))}
		s.Spec.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.hostname==a"}}
		s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Mounts: []mount.Mount{
			{Type: mount.TypeVolume, Source: "data", Target: "/data"}, {Type: mount.TypeVolume, Source: "wal", Target: "/wal"},
		}}
		n.ID, n.Description.Hostname = "a", "a"
		n.Description = cluster.WithVolumes(cluster.WithFeatureLevel(n.Description, cluster.CurrentFeatureLevel),
			[]cluster.NodeVolume{{Name: "data", Size: 1}, {Name: "wal", Size: 1}})
		task := volumeplace.Sample(s, 1)
		task.ID, task.NodeID, task.Status.State = "task", "a", swarm.TaskStateRunning
		for _, o := range []cluster.Object{c, s, n, task} {
			state.Restore(o)
		}
		w := &fullBackup{index: archive.Index{Volumes: volumes}, volumes: volumes}
		p := &Plan{salvaged: &raftstore.Salvaged{State: state}, state: &statedir.State{}, full: w, all: true}
		p.self.NodeID, p.Report.NodeID = "new", "new"
		must(t, (&Machine{Now: time.Now}).makeOnlyManager(p, nil, state.Snapshot()))

		said, full := strings.Join(p.Report.All.Waiting, "\n"), len(volumes) == 2
		if strings.Contains(said, "--constraint-rm") != full || strings.Contains(said, "--from-backup") == full {
			t.Errorf("with %d volumes, the report says:\n%s", len(volumes), said)
		}
		if !full && !strings.Contains(said, "wal from a, which this backup lacks") {
			t.Errorf("with %d volumes, the report says:\n%s", len(volumes), said)
		}
	}
}

func TestTheReportNamesVolumesThatItsStepsDoNotBringBack(t *testing.T) {
	for want, sources := range map[string][]string{
		"data-b is named after its old node": {"data-{{.Node.Hostname}}"},
		"miniswarm volume move own2 NODE":    {"own{{.Task.Slot}}", "shared"},
	} {
		state, c, s := cluster.NewState(), &cluster.Cluster{}, &cluster.Service{}
		c.ID, c.Spec.Name = "cluster", cluster.ClusterName
		s.ID, s.Spec.Name, s.Spec.Mode.Replicated = "service", "db", &swarm.ReplicatedService{Replicas: new(uint64(2))}
		spec := &swarm.ContainerSpec{}
		for _, source := range sources {
			spec.Mounts = append(spec.Mounts, mount.Mount{Type: mount.TypeVolume, Source: source, Target: "/" + source})
		}
		s.Spec.TaskTemplate.ContainerSpec = spec
		state.Restore(c)
		state.Restore(s)
		var volumes []archive.Volume
		for i, id := range []string{"a", "b"} {
			n, task := &cluster.Node{}, volumeplace.Sample(s, i+1)
			n.ID, n.Description.Hostname = id, id
			task.ID, task.NodeID, task.Status.State = id, id, swarm.TaskStateRunning
			var has []cluster.NodeVolume
			for _, name := range volumeplace.Names(task, n) {
				has = append(has, cluster.NodeVolume{Name: name, Size: 1})
				volumes = append(volumes, archive.Volume{Name: name, NodeID: id, Node: id})
			}
			n.Description = cluster.WithVolumes(cluster.WithFeatureLevel(n.Description, cluster.CurrentFeatureLevel), has)
			state.Restore(n)
			state.Restore(task)
		}
		w := &fullBackup{index: archive.Index{Volumes: volumes}, volumes: oneOfEachName(state.Snapshot(), volumes)}
		p := &Plan{salvaged: &raftstore.Salvaged{State: state}, state: &statedir.State{}, full: w, all: true}
		p.self.NodeID, p.Report.NodeID = "new", "new"
		must(t, (&Machine{Now: time.Now}).makeOnlyManager(p, nil, state.Snapshot()))
		if said := strings.Join(p.Report.All.Waiting, "\n"); !strings.Contains(said, want) {
			t.Errorf("with %q, the report says:\n%s", sources, said)
		}
	}
}

func TestBackupsLackASkippedVolumeOfAGlobalServiceUntilItIsGivenUp(t *testing.T) {
	state, s := cluster.NewState(), &cluster.Service{}
	s.ID, s.Spec.Name, s.Spec.Mode.Global = "service", "agent", &swarm.GlobalService{}
	s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Mounts: []mount.Mount{{Type: "volume", Source: "logs"}}}
	state.Restore(s)
	w, self := &fullBackup{}, &cluster.Node{}
	for _, id := range []string{"1", "2"} {
		n := &cluster.Node{}
		n.ID, n.Description.Hostname = id, "vm"+id
		state.Restore(n)
		w.index.Volumes = append(w.index.Volumes, archive.Volume{Name: "logs", NodeID: id})
	}
	w.volumes, self.ID = w.index.Volumes[:1], "new"
	apply := func(index uint64, changes []cluster.Change) *cluster.Snapshot {
		_, err := state.Apply(&cluster.Txn{Time: time.Now(), Changes: changes}, index)
		must(t, err)
		return state.Snapshot()
	}
	p := &Plan{full: w}
	p.Report.NodeID = self.ID
	snap := apply(1, append(p.replaceNodes(state.Snapshot(), &cluster.Cluster{}, time.Now()), cluster.CreateOf(self)))
	if entries := snap.Volume("logs").Outdated; entries[0].Unrestored || !entries[1].Unrestored {
		t.Errorf("only node 2 is unrestored, but the record has %+v", entries)
	}

	list, missing := volumelist.Of(snap, time.Now()), contents.Of(snap, contents.Facts{}).Missing
	if len(missing) != 1 || !strings.Contains(missing[0].Why, "--from-node vm2'") ||
		!strings.Contains(missing[0].Why, "volume rm --force --node 2 logs'") {
		t.Fatalf("a backup lacks %v", missing)
	}
	if found := problems.MissingVolumes(snap, list); len(found) != 1 {
		t.Errorf("doctor finds %v", found)
	}
	a, err := volumelist.Choose(snap, list, "logs", volumelist.RemoveRequest{Nodes: []string{"2"}, Force: true})
	must(t, err)
	changes, err := volumelist.Forget(snap, a.Removed[0])
	must(t, err)
	if snap = apply(2, changes); len(contents.Of(snap, contents.Facts{}).Missing) > 0 ||
		len(snap.Volume("logs").Outdated) != 1 {
		t.Errorf("after volume rm, the record is %+v", snap.Volume("logs"))
	}
}

// Before format 3, a backup did not say which host paths it lacks.
func TestTheReportNamesHostPathsThatAnOldBackupLacks(t *testing.T) {
	state, s := cluster.NewState(), &cluster.Service{}
	s.ID, s.Spec.Name, s.Spec.Labels = "service", "web", map[string]string{cluster.LabelStack: "shop"}
	s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Mounts: []mount.Mount{
		{Type: mount.TypeBind, Source: "/srv/photos", Target: "/photos"},
	}}
	state.Restore(s)
	for format, want := range map[int]string{2: "/photos in service web", 3: ""} {
		w := &fullBackup{index: archive.Index{Format: format}}
		r := w.describe(state.Snapshot(), cluster.NewState().Snapshot(), "new", nil)
		if got := strings.Join(r.Unsaved, "\n"); got != want {
			t.Errorf("a backup of format %d lacks %q, want %q", format, got, want)
		}
	}
}

func TestUnrestoredVolumesStayMarked(t *testing.T) {
	for name, tc := range map[string]struct {
		entry cluster.OutdatedVolume
		want  bool
	}{
		"moved":           {cluster.OutdatedVolume{Node: "a", MovedTo: "b"}, false},
		"unrestored":      {cluster.OutdatedVolume{Node: "a", MovedTo: "a", Unrestored: true}, true},
		"recorded by 0.5": {cluster.OutdatedVolume{Node: "a", MovedTo: "a"}, true},
	} {
		state, c := cluster.NewState(), &cluster.Cluster{}
		state.Restore(&cluster.Volume{Name: "logs", Outdated: []cluster.OutdatedVolume{tc.entry}})
		changes := (&Plan{full: &fullBackup{}}).replaceNodes(state.Snapshot(), c, time.Now())
		got := changes[0].Object.(*cluster.Volume).Outdated[0]
		if c.FeatureLevel != cluster.MinFeatureLevel || !c.PastLevel2 || got.Unrestored != tc.want {
			t.Errorf("%s: level %d, PastLevel2 %t, entry %+v", name, c.FeatureLevel, c.PastLevel2, got)
		}
	}
}
