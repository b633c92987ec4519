package members

import (
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/settings"
)

func member(key string) *cluster.Service {
	s := &cluster.Service{}
	s.ID, s.Spec.Name, s.Spec.Labels = key, "app_"+key, map[string]string{cluster.LabelStack: "app"}
	s.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(1))}
	s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{
		Image:  "registry:5000/db:1",
		Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: key, Target: "/data"}},
	}
	return s
}

func TestFind(t *testing.T) {
	type (
		service   = *cluster.Service
		container = *swarm.ContainerSpec
	)
	const three = "db1 db2 db3"
	built := func(s service, c container) {
		c.Image, c.Env = cluster.KeptRef(s.Spec.Name+":latest", "sha256:"+s.ID), []string{"API=http://api"}
	}
	pinned := func(s service, c container) {
		c.Mounts[0].Source = "data"
		if s.ID != "web" {
			s.Spec.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.hostname == " + s.ID}}
		}
	}
	label := func(value string) func(service, container) {
		return func(s service, _ container) { s.Spec.Labels[cluster.LabelStore] = value }
	}
	for _, tc := range []struct {
		name, keys string
		edit       func(service, container)
		want       string
	}{
		{"off", three, label("Off"), ""},
		{"invalid label of an older version", three, label("a b"), three},
		{"labeled pair without volumes", "fra ams", func(s service, c container) {
			c.Mounts, c.Image = nil, s.ID
			label("mongo")(s, c)
		}, "ams fra"},
		{"labeled shards", "s1-a s1-b s2-a s2-b", func(s service, c container) {
			label(s.ID[:2])(s, c)
		}, "s1-a s1-b, s2-a s2-b"},
		{"one name in two stacks", "a1 a2 b1", func(s service, c container) {
			s.Spec.Labels[cluster.LabelStack] = s.ID[:1]
			label("db")(s, c)
		}, "a1 a2, b1"},
		{"numbered", "db3 db1 db2", nil, three},
		{"two have no majority", "db1 db2", nil, ""},
		{"roles", "db-a db-primary db-replica", nil, "db-a db-primary db-replica"},
		{"two stores of one image", three + " s1 s2 s3", nil, three + ", s1 s2 s3"},
		{"unrelated databases", "users-db orders-db mail-db", nil, ""},
		{"unrelated databases with a prefix", "db-users db-orders db-auth", nil, ""},
		{"two stores with a prefix", "r-1 r-2 r-3 r-mon-1 r-mon-2 r-mon-3", nil, "r-1 r-2 r-3, r-mon-1 r-mon-2 r-mon-3"},
		{"pinned", three, pinned, three},
		{"pinned workers of a web server", "web worker1 worker2 worker3", pinned, ""},
		{"pinned on NFS", three, func(s service, c container) {
			pinned(s, c)
			nfs := &mount.Driver{Options: map[string]string{"type": "nfs"}}
			c.Mounts[0].VolumeOptions = &mount.VolumeOptions{DriverConfig: nfs}
		}, ""},
		{"named peers", "a b c", func(_ service, c container) { c.Args = []string{"--join=a:1"} }, "a b c"},
		{"tags", three, func(s service, c container) { c.Image += s.ID + "@sha256:" + s.ID }, three},
		{"repositories", three, func(s service, c container) { c.Image = "registry:5000/" + s.ID }, ""},
		{"during a change of repository", three, func(s service, c container) {
			if s.ID == "db1" {
				c.Image, s.PreviousSpec = "fork", &member(s.ID).Spec
			}
		}, three},
		{"updated", three, func(s service, _ container) { s.PreviousSpec = &member(s.ID).Spec }, three},
		{"built", three, built, three},
		{"built programs", "api web worker", built, ""},
		{"shared volume", three, func(_ service, c container) { c.Mounts[0].Source = "media" }, ""},
		{"subpaths", three, func(s service, c container) {
			c.Mounts[0].Source, c.Mounts[0].VolumeOptions = "data", &mount.VolumeOptions{Subpath: s.ID}
		}, three},
		{"read-only", three, func(_ service, c container) { c.Mounts[0].ReadOnly = true }, ""},
		{"paths", three, func(s service, c container) { c.Mounts[0].Target += s.ID }, ""},
		{"replicas", three, func(s service, _ container) { *s.Spec.Mode.Replicated.Replicas = 2 }, ""},
		{"stacks", three, func(s service, _ container) { s.Spec.Labels[cluster.LabelStack] = s.ID }, ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var services []service
			for key := range strings.FieldsSeq(tc.keys) {
				s := member(key)
				if tc.edit != nil {
					tc.edit(s, s.Spec.TaskTemplate.ContainerSpec)
				}
				services = append(services, s)
			}
			var stores []string
			for _, ids := range Find(slices.Values(services)) {
				stores = append(stores, strings.Join(ids, " "))
			}
			slices.Sort(stores)
			if got := strings.Join(slices.Compact(stores), ", "); got != tc.want {
				t.Errorf("stores are %q, want %q", got, tc.want)
			}
		})
	}
}

func TestLabelIsChecked(t *testing.T) {
	for value, valid := range map[string]bool{
		"shard-1": true, "Etcd": true, "false": true, "of": false, "true": false, "0": false, "db1,db2": false,
	} {
		if err := settings.Store.Validate(value); (err == nil) != valid {
			t.Errorf("%q: %v", value, err)
		}
	}
	for value, valid := range map[string]bool{"db": false, "off": true} {
		spec := &member("db").Spec
		spec.Labels[cluster.LabelStore], *spec.Mode.Replicated.Replicas = value, 2
		if err := CheckLabel(spec); (err == nil) != valid {
			t.Errorf("%q with two replicas: %v", value, err)
		}
	}
}

func TestADownMemberDoesNotWaitForItsPeers(t *testing.T) {
	stores, s := Stores{"db2": {"db1", "db2"}}, member("db2")
	for running, want := range []bool{true, false} {
		s.ServiceStatus = &swarm.ServiceStatus{DesiredTasks: 1, RunningTasks: uint64(running)}
		if stores.SkipsDependency(s, "db1") != want || stores.SkipsDependency(s, "init") {
			t.Errorf("wrong dependencies with %d running tasks", running)
		}
	}
}
