package volumearchive

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// state has the nodes a, b and c. Those in has report the volume db, and those in down are down.
func state(t *testing.T, has, down string, v *cluster.Volume) *cluster.Snapshot {
	txn := &cluster.Txn{Time: time.Now()}
	for _, id := range []string{"a", "b", "c"} {
		n := &cluster.Node{}
		n.ID, n.Description.Hostname, n.Status.State = id, id, swarm.NodeStateReady
		if strings.Contains(has, id) {
			n.Description = cluster.WithVolumes(n.Description, []cluster.NodeVolume{{Name: "db"}})
		}
		if strings.Contains(down, id) {
			n.Status.State = swarm.NodeStateDown
		}
		txn.Changes = append(txn.Changes, cluster.CreateOf(n))
	}
	if v != nil {
		v.Name = "db"
		txn.Changes = append(txn.Changes, cluster.CreateOf(v))
	}
	return apply(t, cluster.NewState().Snapshot(), txn)
}

func apply(t *testing.T, snap *cluster.Snapshot, txn *cluster.Txn) *cluster.Snapshot {
	s := cluster.NewState()
	for n := range snap.Nodes() {
		s.Restore(n)
	}
	for v := range snap.Volumes() {
		s.Restore(v)
	}
	if _, err := s.Apply(txn, snap.Index()+1); err != nil {
		t.Fatal(err)
	}
	return s.Snapshot()
}

func moved(from, to string) []cluster.OutdatedVolume {
	return []cluster.OutdatedVolume{{Node: from, MovedTo: to}}
}

func TestAnExportTakesOldDataOnlyWhenAsked(t *testing.T) {
	v := &cluster.Volume{Outdated: moved("a", "b"), Copies: []cluster.StandbyCopy{{Node: "c", Taken: time.Now()}}}
	for _, c := range []struct {
		snap    *cluster.Snapshot
		ref     string
		standby bool
		want    origin
		refusal string
	}{
		{snap: state(t, "b", "", nil), want: origin{node: "b"}},
		{snap: state(t, "", "", nil), refusal: "no node has reported"},
		{snap: state(t, "ab", "a", nil), refusal: "(a, b); choose one with --node"},
		{snap: state(t, "ab", "", v), want: origin{node: "b"}},
		{snap: state(t, "ab", "b", v), refusal: "node b is down; to export the standby copy"},
		{snap: state(t, "ab", "b", v), ref: "a", want: origin{node: "a"}},
		{snap: state(t, "ab", "b", v), ref: "c", want: origin{"c", true}},
		{snap: state(t, "ab", "b", v), standby: true, want: origin{"c", true}},
	} {
		got, err := chooseOrigin(c.snap, "db", c.ref, c.standby)
		if got != c.want || (err == nil) != (c.refusal == "") ||
			err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("got %+v, %v; want %+v, %q", got, err, c.want, c.refusal)
		}
	}
}

func TestAnImportBecomesCurrent(t *testing.T) {
	for _, c := range []struct {
		outdated []cluster.OutdatedVolume
		has, on  string
		current  []string
	}{
		{moved("a", "b"), "ab", "a", []string{"a", "b"}},
		{moved("a", "removed"), "a", "a", []string{"a"}},
		{moved("a", "removed"), "ac", "c", []string{"c"}},
	} {
		snap := state(t, c.has, "", &cluster.Volume{Outdated: c.outdated})
		if warning := elsewhere(snap, "db", c.on); (warning != "") != (len(c.current) > 1) {
			t.Errorf("%+v: the warning is %q", c, warning)
		}
		snap = apply(t, snap, afterImport(snap, "db", c.on, "", time.Now()))
		if got := snap.VolumeNodes("db"); !slices.Equal(got, c.current) {
			t.Errorf("%+v: the data is on %v", c, got)
		}
	}
	if txn := afterImport(state(t, "a", "", nil), "db", "a", "", time.Now()); txn != nil {
		t.Errorf("a plain import stores %+v", txn)
	}
	moving := state(t, "a", "", &cluster.Volume{Transfer: &cluster.VolumeTransfer{From: "a", To: "b"}})
	if checkImport(moving, "db", "b") == nil || checkImport(moving, "other", "b") != nil {
		t.Error("only the volume that moves must be refused")
	}
}

func TestAnImportSaysHowToUseItsData(t *testing.T) {
	standby := &cluster.Volume{Copies: []cluster.StandbyCopy{{Node: "b", From: "a"}}}
	for want, snap := range map[string]*cluster.Snapshot{
		"run 'miniswarm volume move db b --from-copy'":                      state(t, "a", "a", nil),
		"run 'miniswarm volume move db b --from-copy --force'":              state(t, "a", "", nil),
		"rm --spare --node b db', which deletes the standby copy, and then": state(t, "a", "a", standby),
	} {
		if got := elsewhere(snap, "db", "b"); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// Each replica has its own volume of the name, so a move would give up that of another.
func TestAnImportDoesNotAdviseToGiveUpAnotherReplicasData(t *testing.T) {
	for _, mode := range []swarm.ServiceMode{
		{Replicated: &swarm.ReplicatedService{Replicas: new(uint64(2))}}, {Global: &swarm.GlobalService{}},
	} {
		s := &cluster.Service{}
		s.ID, s.Spec.Name, s.Spec.Mode = "s", "s", mode
		s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Mounts: []mount.Mount{{Type: "volume", Source: "db"}}}
		txn := &cluster.Txn{Time: time.Now(), Changes: []cluster.Change{cluster.CreateOf(s)}}
		if mode.Replicated != nil {
			waiting := volumeplace.Sample(s, 2)
			waiting.ID, waiting.Labels = "t", map[string]string{cluster.LabelVolumeNode: "removed"}
			txn.Changes = append(txn.Changes, cluster.CreateOf(waiting))
		}
		if got := elsewhere(apply(t, state(t, "a", "", nil), txn), "db", "b"); got != "" {
			t.Errorf("the advice is %q", got)
		}
	}
}

func TestAnImportTakesThePlaceOfTheVolumeThatAReplicaWaitsFor(t *testing.T) {
	for _, tc := range []struct{ homes, from, replaced string }{
		{"x", "", "x"}, {"xy", "y", "y"}, {"xy", "", ""}, {"a", "a", ""},
	} {
		s := &cluster.Service{}
		s.ID, s.Spec.Name, s.Spec.Mode.Replicated = "s", "s", &swarm.ReplicatedService{Replicas: new(uint64(2))}
		s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Mounts: []mount.Mount{{Type: "volume", Source: "db"}}}
		txn := &cluster.Txn{Time: time.Now(), Changes: []cluster.Change{cluster.CreateOf(s)}}
		for i, home := range strings.Split(tc.homes, "") {
			waiting := volumeplace.Sample(s, i+1)
			waiting.ID, waiting.Labels = home, map[string]string{cluster.LabelVolumeNode: home}
			txn.Changes = append(txn.Changes, cluster.CreateOf(waiting))
		}
		replaced := ""
		if txn := afterImport(apply(t, state(t, "a", "", nil), txn), "db", "b", tc.from, time.Now()); txn != nil {
			for _, o := range txn.Changes[0].Object.(*cluster.Volume).Outdated {
				replaced += o.Node
			}
		}
		if replaced != tc.replaced {
			t.Errorf("%+v: the import replaces the volume of %q", tc, replaced)
		}
	}
}

func TestAnImportBringsBackOnlyTheUnrestoredVolumeOfItsOwnNode(t *testing.T) {
	for from, want := range map[string][]string{"x": {"a", "y"}, "y": {"a", "x"}, "": {"a", "x", "y"}} {
		snap := state(t, "a", "", &cluster.Volume{
			Outdated: []cluster.OutdatedVolume{{Node: "x", MovedTo: "x"}, {Node: "y", MovedTo: "y"}},
		})
		if txn := afterImport(snap, "db", "a", from, time.Now()); txn != nil {
			snap = apply(t, snap, txn)
		}
		if got := snap.VolumeNodes("db"); !slices.Equal(got, want) {
			t.Errorf("from %q: the data is on %v", from, got)
		}
	}
}
