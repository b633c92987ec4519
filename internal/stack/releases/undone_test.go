package releases

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"
)

func TestDeploymentNamesWhatItUndoes(t *testing.T) {
	web := func(image string, limit int64, env ...string) swarm.ServiceSpec {
		return service("web", image, func(s *swarm.ServiceSpec) {
			s.TaskTemplate.ContainerSpec.Env = env
			s.TaskTemplate.Resources = &swarm.ResourceRequirements{Limits: &swarm.Limit{MemoryBytes: limit << 30}}
		})
	}
	first, changed := web("app:1", 0, "V=1"), web("app:1", 1, "DEBUG=1", "V=1")
	for name, c := range map[string]struct {
		byHand, files swarm.ServiceSpec
		want          string
	}{
		"the same files":  {changed, first, "env DEBUG, resources"},
		"one is adopted":  {changed, web("app:2", 0, "DEBUG=1", "V=2"), "resources"},
		"all are adopted": {changed, web("app:2", 1, "DEBUG=1", "V=2"), ""},
		"nothing by hand": {first, web("app:2", 1, "V=2"), ""},
	} {
		s := newShop(t)
		s.deploy(first)
		s.write(c.byHand)
		id, before, snap := s.begin(), s.service("web"), s.Snapshot()
		s.write(c.files)
		_, got, _ := strings.Cut(strings.Join(Undone(snap, id, before, s.service("web").Spec), ""), ": ")
		if got, _, _ = strings.Cut(got, ";"); got != c.want {
			t.Errorf("%s: it names %q, want %q", name, got, c.want)
		}
	}
}
