package engineapi

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/docker/docker/api/types/registry"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
)

const someDigest = "sha256:aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"

// registryServes makes the engine find one image, with the credentials "auth".
func (e *fakeEngine) registryServes(image string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.distribution = func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.PathValue("name") != image+"/json":
			httpapi.WriteError(w, apierror.New(http.StatusNotFound, "no such manifest: %s", r.PathValue("name")))
		case r.Header.Get(headerRegistryAuth) != "auth":
			httpapi.WriteError(w, apierror.New(http.StatusUnauthorized, "unauthorized: authentication required"))
		default:
			httpapi.WriteJSON(
				w,
				http.StatusOK,
				json.RawMessage(
					`{"Descriptor":{"digest":"`+someDigest+`"},"Platforms":[{"architecture":"amd64","os":"linux"}]}`),
			)
		}
	}
}

func TestRegistryIsAskedThroughTheEngine(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.control.put(t, aCluster()...)
	w.engine.registryServes("registry.example:5000/shop/app:1")
	for _, path := range []string{"/v1.41/distribution/registry.example:5000/shop/app:1/json",
		"/distribution/registry.example:5000%2Fshop%2Fapp:1/json",
		"/v1.99/distribution/registry.example:5000/shop/app:1/json"} {
		a := w.do("GET", path, nil, headerRegistryAuth, "auth")
		var found registry.DistributionInspect
		if err := json.Unmarshal([]byte(a.body), &found); err != nil || a.status != 200 ||
			found.Descriptor.Digest != someDigest ||
			len(found.Platforms) != 1 {
			t.Errorf("GET %s: %d %s %v", path, a.status, a.body, err)
		}
		w.refused("GET", path, nil, 401, "unauthorized: authentication required")
	}
	w.refused("GET", "/distribution/other/json", nil, 404, "no such manifest: other/json")

	// Old clients do not ask for the digest: the daemon adds it.
	spec := serviceSpec("web")
	spec.TaskTemplate.ContainerSpec.Image = "registry.example:5000/shop/app:1"
	if a := w.do("POST", "/v1.29/services/create", spec, headerRegistryAuth, "auth"); a.status != 201 ||
		!strings.HasSuffix(a.body, `"Warnings":null}`) {
		t.Errorf("create: %d %s", a.status, a.body)
	}
	stored := w.control.snapshot().ServiceNamed("web")
	if stored.Spec.TaskTemplate.ContainerSpec.Image != "registry.example:5000/shop/app:1@"+someDigest ||
		stored.RegistryAuth != "auth" {
		t.Errorf("stored: %q, credentials %q", stored.Spec.TaskTemplate.ContainerSpec.Image, stored.RegistryAuth)
	}
	for name, c := range map[string]struct{ version, image string }{
		"a client that asks itself": {"/v1.30", "registry.example:5000/shop/app:1"},
		"an image that is pinned":   {"/v1.29", "app@" + someDigest},
	} {
		spec.Name, spec.TaskTemplate.ContainerSpec.Image = strings.ReplaceAll(name, " ", "-"), c.image
		id := must[swarm.ServiceCreateResponse](w, 201, "POST", c.version+"/services/create", spec).ID
		if got := w.control.snapshot().Service(id).Spec.TaskTemplate.ContainerSpec.Image; got != c.image {
			t.Errorf("%s: %q became %q", name, c.image, got)
		}
	}
}

func TestRegistryTimeout(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	var abandoned error // why the engine's request ended
	w.engine.mu.Lock()
	w.engine.distribution = func(_ http.ResponseWriter, r *http.Request) {
		<-r.Context().Done()
		abandoned = r.Context().Err()
	}
	w.engine.mu.Unlock()
	synctest.Test(t, func(t *testing.T) {
		w.inBubble(t).refused("GET", "/distribution/app/json", nil,
			http.StatusGatewayTimeout, "the registry did not answer within 10s")
	})
	if !errors.Is(abandoned, context.DeadlineExceeded) {
		t.Errorf("the engine's request ended with %v", abandoned)
	}
}
