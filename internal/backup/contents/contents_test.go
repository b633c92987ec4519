package contents

import (
	"fmt"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
	"github.com/google/go-cmp/cmp"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

func node(id string, volumes ...string) *cluster.Node {
	n := &cluster.Node{}
	n.ID, n.Description.Hostname, n.Status.State = id, id, swarm.NodeStateReady
	var all []cluster.NodeVolume
	for _, name := range volumes {
		all = append(all, cluster.NodeVolume{Name: name})
	}
	n.Description = cluster.WithVolumes(n.Description, all)
	return n
}

func service(name, exclude string, mounts ...mount.Mount) *cluster.Service {
	s := &cluster.Service{}
	s.ID, s.Spec.Name = name, name
	s.Spec.Labels = map[string]string{settings.BackupExclude.Label: exclude, cluster.LabelStack: "shop"}
	s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: "app:1@sha256:00", Mounts: mounts}
	return s
}

func volume(name string) mount.Mount {
	return mount.Mount{Type: mount.TypeVolume, Source: name, Target: "/" + name}
}

func running(s *cluster.Service, node string) *cluster.Task {
	t := volumeplace.Sample(s, 1)
	t.ID, t.NodeID, t.Status.State = s.ID+node, node, swarm.TaskStateRunning
	return t
}

func TestAPlanFindsAllDataAndNamesTheRest(t *testing.T) {
	nfs := volume("nfs")
	nfs.VolumeOptions = &mount.VolumeOptions{
		DriverConfig: &mount.Driver{Options: map[string]string{"type": "nfs", "device": ":/export"}},
	}
	web := service("web", " shop_none, cache ,/shared/,/r{{.Task.Slot}}", volume("shop_cache"), volume("shared"),
		volume("r{{.Task.Slot}}"), nfs, mount.Mount{Type: mount.TypeBind, Source: "/srv", Target: "/in"},
		mount.Mount{Type: mount.TypeVolume, Target: "/tmp"})
	gone := service("gone", "", volume("unreported"))
	waiting := volumeplace.Sample(service("lost", "", volume("lost")), 1)
	waiting.ID, waiting.Labels = "lost", map[string]string{cluster.LabelVolumeNode: "removed"}
	waiting.Status.Err = statuscode.VolumeLost.Text("lost", "removed", "")
	txn := &cluster.Txn{Time: time.Now()}
	for _, o := range []cluster.Object{
		node("a", "data", "wal", "x-dumps", "logs", "moved", "shop_cache", "shared", "r1"), node("b", "logs", "moved"),
		service("db", "", volume("data"), volume("x-dumps")), service("dump", "", volume("wal"), volume("x-dumps")),
		service("other", "", volume("shared")), web, running(web, "a"), gone, running(gone, "b"), waiting,
		&cluster.Volume{Name: "moved", Outdated: []cluster.OutdatedVolume{{Node: "a", MovedTo: "b"}}},
		&cluster.Image{ID: "sha256:1", Blobs: []cluster.Blob{{Digest: "sha256:1", Size: 3}}},
	} {
		txn.Changes = append(txn.Changes, cluster.CreateOf(o))
	}
	state := cluster.NewState()
	if _, err := state.Apply(txn, 1); err != nil {
		t.Fatal(err)
	}
	p := Of(state.Snapshot(), Facts{})
	got := []string{fmt.Sprint(p.Blobs)}
	for _, group := range p.Groups {
		text := group[0].Node + ":"
		for _, v := range group {
			text += " " + v.Name
		}
		got = append(got, text)
	}
	for _, o := range append(p.LeftOut, p.Missing...) {
		got = append(got, o.What)
	}
	want := []string{
		"[{sha256:1 3}]", "a: logs", "b: logs", "removed: lost", "b: moved", "a: shared", "b: unreported",
		"a: data wal x-dumps",
		"image app:1", "/nfs in service web", "volume r1 on a", "volume shop_cache on a", "/in in service web",
		`Service web has no volume or mount "shop_none", which its label miniswarm.backup.exclude names.`,
	}
	if diff := cmp.Diff(append(got, p.Warnings...), want); diff != "" {
		t.Error(diff)
	}
}

func TestReplicasAndStoreMembersFormOneGroup(t *testing.T) {
	objects := []cluster.Object{
		node("a", "etcd1", "minio", "users"), node("b", "etcd2", "minio"), node("c", "etcd3", "orders"),
		service("shop_minio", "", volume("minio")), node("d", "ams"), node("e", "fra"),
	}
	for _, name := range []string{"etcd1", "etcd2", "etcd3", "orders", "users", "ams", "fra"} {
		s := service("shop_"+name, "", mount.Mount{Type: mount.TypeVolume, Source: name, Target: "/data"})
		s.Spec.Mode.Replicated = &swarm.ReplicatedService{}
		if name == "ams" || name == "fra" {
			s.Spec.Labels[cluster.LabelStore] = "mongo"
		}
		objects = append(objects, s)
	}
	txn := &cluster.Txn{Time: time.Now()}
	for _, o := range objects {
		txn.Changes = append(txn.Changes, cluster.CreateOf(o))
	}
	state := cluster.NewState()
	if _, err := state.Apply(txn, 1); err != nil {
		t.Fatal(err)
	}
	var got [][]string
	for _, group := range Of(state.Snapshot(), Facts{}).Groups {
		var volumes []string
		for _, v := range group {
			volumes = append(volumes, v.Name+"@"+v.Node)
		}
		got = append(got, volumes)
	}
	want := [][]string{
		{"etcd1@a", "etcd2@b", "etcd3@c"}, {"ams@d", "fra@e"}, {"minio@a", "minio@b"}, {"orders@c"}, {"users@a"},
	}
	if diff := cmp.Diff(got, want); diff != "" {
		t.Error(diff)
	}
}
