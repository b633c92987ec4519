package engineapi

import (
	"net/http"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/imagecheck"
)

func TestWhatBecomesOfABareTag(t *testing.T) {
	t.Parallel()
	const (
		labelStackImage        = "com.docker.stack.image"
		docker28, docker29     = "Docker-Client/28.2.2 (linux)", "Docker-Client/29.5.2 (linux)"
		bare, newest           = "app:1", "app:1@" + someDigest
		reachable, unreachable = true, false
	)
	stored := "app:1@sha256:" + strings.Repeat("b", 64)
	type spec = swarm.ServiceSpec
	same := func(*spec) {}
	image := func(s *spec) { s.TaskTemplate.ContainerSpec.Image = bare }
	deploy := func(s *spec) { image(s); s.TaskTemplate.Placement.Platforms = nil }
	for _, c := range []struct {
		name, agent, has string
		edit             func(*spec)
		reachable        bool
		want             string
	}{
		{"scale to the same number", docker29, bare, same, reachable, bare},
		{"scale", docker29, bare, func(s *spec) { *s.Mode.Replicated.Replicas++ }, reachable, bare},
		{"update --update-delay", docker29, bare, func(s *spec) { s.UpdateConfig = &swarm.UpdateConfig{Delay: 1} },
			reachable, bare},
		{"update --force", docker29, bare, func(s *spec) { s.TaskTemplate.ForceUpdate++ }, reachable, bare},
		{"update --image", docker29, stored, image, reachable, newest},
		{"update --image", docker29, stored, image, unreachable, stored},
		{"update --image", docker28, stored, image, unreachable, stored},
		{"update --image with another tag", docker29, "app:0@" + someDigest, image, unreachable, bare},
		{"update --image --no-resolve-image", docker28, stored, image, reachable, bare},
		{"update --image --no-resolve-image", "miniswarm/1", stored, image, unreachable, bare},
		{"stack deploy", docker28, stored, deploy, unreachable, stored},
		{"stack deploy without the login", docker28, stored, deploy, reachable, stored},
		{"stack deploy without the login", docker29, stored, deploy, reachable, stored},
		{"stack deploy --resolve-image changed", docker28, stored,
			func(s *spec) { s.TaskTemplate.Placement.Platforms = nil }, reachable, stored},
		{"stack deploy --resolve-image never", docker29, "app:0@" + someDigest,
			func(s *spec) { image(s); s.Labels[labelStackImage] = "docker.io/library/app:1" }, reachable, bare},
	} {
		w := newWorld(t)
		w.control.put(t, aCluster()...)
		w.engine.registryServes(bare)
		created := serviceSpec("web")
		created.Labels[labelStackImage], created.TaskTemplate.ContainerSpec.Image = bare, c.has
		created.TaskTemplate.Placement = &swarm.Placement{Platforms: []swarm.Platform{{OS: "linux"}}}
		header := []string{headerRegistryAuth, "auth", "User-Agent", c.agent}
		w.do("POST", "/v1.51/services/create", created, header...)
		if !c.reachable {
			w.engine.mu.Lock()
			w.engine.distribution = func(w http.ResponseWriter, _ *http.Request) {
				httpapi.WriteError(w, apierror.New(http.StatusInternalServerError, "connection refused"))
			}
			w.engine.mu.Unlock()
		}
		a := w.editWeb("/v1.51", c.edit, header...)
		got := w.control.snapshot().ServiceNamed("web").Spec
		if imagecheck.ImageOf(got) != c.want || a.status != 200 || len(got.TaskTemplate.Placement.Platforms) != 1 {
			t.Errorf("%s, %s, registry reachable: %t: %s on %v, want %s; response %s",
				c.name, c.agent, c.reachable, imagecheck.ImageOf(got), got.TaskTemplate.Placement.Platforms, c.want, a.body)
		}
		wantWarning := c.want == stored && !strings.HasSuffix(c.name, "changed")
		if strings.Contains(a.body, "keeps the digest") != wantWarning {
			t.Errorf("%s, %s: response %s", c.name, c.agent, a.body)
		}
	}
}
