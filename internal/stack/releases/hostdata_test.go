package releases

import (
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
)

func TestRollbacksKeepHostData(t *testing.T) {
	binds := func(s *swarm.ServiceSpec) {
		s.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeBind, Source: "/srv", Target: "/data"}}
	}
	lists := func(s *swarm.ServiceSpec) {
		s.Labels = hostdata.WithList(s.Labels, []cluster.HostData{{Volume: "shop_srv", Path: "/srv"}})
	}
	check := func(what string, svc *cluster.Service) {
		if svc.Spec.TaskTemplate.ContainerSpec.Image != "app:1" || len(hostdata.Of(&svc.Spec)) != 1 {
			t.Errorf("after %s: %s with %v", what, svc.Spec.TaskTemplate.ContainerSpec.Image, svc.Spec.Labels)
		}
	}
	s := newShop(t)
	s.deploy(service("web", "app:1", binds))
	s.deploy(service("web", "app:2", binds, lists))
	svc := *s.service("web")
	s.must(specs.RollBack(&svc))
	check("a rollback of the service", &svc)
	s.deploy(service("web", "app:3"))
	s.rollBack(1)
	check("a rollback of the stack", s.service("web"))

	s = newShop(t)
	s.deploy(service("web", "app:1", binds))
	s.write(service("web", "bad", binds, lists, goesBack))
	s.pass(60)
	check("an automatic rollback", s.service("web"))
}

func TestRollbackNeedsBoundProjectFiles(t *testing.T) {
	hasVolume := func(s *swarm.ServiceSpec) {
		s.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeVolume, Source: "db", Target: "/db"}}
	}
	binds := func(s *swarm.ServiceSpec) {
		c := s.TaskTemplate.ContainerSpec
		c.Mounts = append(c.Mounts, mount.Mount{Type: mount.TypeBind, Source: "/srv/conf", Target: "/conf", ReadOnly: true})
		s.Labels = hostdata.WithList(s.Labels, []cluster.HostData{{Volume: "conf", Path: "/srv/conf", ReadOnly: true}})
	}
	s := newShop(t)
	s.deploy(service("web", "app:1", replicas(1), hasVolume, binds))
	s.deploy(service("web", "app:2", replicas(1), hasVolume))
	home, other := slices.Collect(s.Snapshot().Tasks())[0].NodeID, ""
	for n := range s.Snapshot().Nodes() {
		if n.ID != home {
			other = n.ID
		}
	}
	s.must(s.Commit(cluster.CreateOf(&cluster.Volume{Name: "conf"})))
	move := func(from, to string) {
		v := *s.Snapshot().Volume("conf")
		v.Outdated = []cluster.OutdatedVolume{{Node: from, MovedTo: to}}
		s.must(s.Commit(cluster.UpdateOf(&v)))
	}
	for _, node := range []string{other, "removed"} {
		move(home, node)
		s.expectRefusal(api.RollbackRequest{To: 1}, "would mount /srv/conf")
	}
	move(other, home)
	s.rollBack(1)

	upload := mount.Mount{Type: mount.TypeBind, Target: "/conf", ReadOnly: true}
	upload.Source = cluster.SentSource("conf", "sha256:"+strings.Repeat("a", 64))
	s.deploy(service("web", "app:3", replicas(1), hasVolume, func(s *swarm.ServiceSpec) {
		s.TaskTemplate.ContainerSpec.Mounts = append(s.TaskTemplate.ContainerSpec.Mounts, upload)
	}))
	move(home, other)
	s.rollBack(1)
	if c := s.service("web").Spec.TaskTemplate.ContainerSpec; c.Image != "app:1" || c.Mounts[1] != upload {
		t.Errorf("the rollback gives %s with %v", c.Image, c.Mounts)
	}
}

func TestRollbackNamesAVolumeThatItUnmounts(t *testing.T) {
	s := newShop(t)
	s.deploy(service("web", "app:1", replicas(1)))
	s.deploy(service("web", "app:1", replicas(1), func(s *swarm.ServiceSpec) {
		s.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeVolume, Source: "db", Target: "/db"}}
	}))
	if notes := strings.Join(s.rollBack(1).Notes, "\n"); !strings.Contains(notes, "does not mount volume db") {
		t.Errorf("the notes are %q", notes)
	}
}
