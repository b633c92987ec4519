package engineapi

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/registry"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/dryrun"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/imagecheck"
)

func TestStoredImagesNeedNoRegistry(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	kept := func(digit, name, architecture string) *cluster.Image {
		id := "sha256:" + strings.Repeat(digit, 64)
		return &cluster.Image{
			ID: id, Names: []cluster.ImageName{{Name: name}}, Blobs: []cluster.Blob{{Digest: id}},
			Platforms: []swarm.Platform{{OS: "linux", Architecture: architecture}},
		}
	}
	app, n := kept("1", "app:1", "amd64"), aNode("node2", "vm2")
	app.Names = append(app.Names, cluster.ImageName{Name: "registry:5000/app:1"})
	n.Description.Platform = swarm.Platform{OS: "linux", Architecture: "x86_64"}
	w.control.put(t, append(aCluster(), n, app, kept("2", "app:other", "s390x"))...)
	for n := range w.control.snapshot().Nodes() {
		upgraded := *n
		upgraded.Description = cluster.WithFeatureLevel(n.Description, cluster.CurrentFeatureLevel)
		w.control.put(t, &upgraded)
	}

	got := must[registry.DistributionInspect](w, 200, "GET", "/v1.41/distribution/app:1/json", nil)
	if got.Descriptor.Digest.String() != app.ID || len(got.Platforms) != 1 {
		t.Errorf("got %+v", got)
	}
	spec := serviceSpec("web")
	spec.TaskTemplate.ContainerSpec.Image = "app:1"
	must[swarm.ServiceCreateResponse](w, 201, "POST", "/services/create", spec)
	stored := must[swarm.Service](w, 200, "GET", "/services/web", nil)
	if got, want := imagecheck.ImageOf(stored.Spec), cluster.KeptRef("app:1", app.ID); got != want {
		t.Errorf("the service has the image %s, want %s", got, want)
	}
	for _, c := range []struct {
		method, path string
		want         int
	}{
		{"GET", "/distribution/miniswarm.internal/app:2/json", 404},
		{"GET", "/miniswarm/images/check?image=app:1", 204},
		{"GET", "/miniswarm/images/check?image=miniswarm.internal/app:2", 422},
	} {
		if a := w.do(c.method, c.path, nil); a.status != c.want {
			t.Errorf("%s: got %d %s, want %d", c.path, a.status, a.body, c.want)
		}
	}
	for image, want := range map[string]string{
		"app:other": "is for linux/s390x",
		cluster.KeptRef("app:1", "sha256:"+strings.Repeat("3", 64)): "keeps no image",
	} {
		a := w.editWeb("", func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Image = image })
		if a.status != 422 || !strings.Contains(a.message(), want) {
			t.Errorf("%s: got %d %s, want %q", image, a.status, a.body, want)
		}
	}
	other := serviceSpec("other")
	other.TaskTemplate.ContainerSpec.Image = "registry:5000/app:1"
	for what, a := range map[string]response{
		"create": w.do("POST", "/services/create", other),
		"update": w.editWeb("", func(s *swarm.ServiceSpec) {
			s.TaskTemplate.ContainerSpec.Image = imagecheck.ImageOf(other)
		}),
		"dry run": w.do("POST", "/miniswarm/plan", dryrun.Request{Services: []dryrun.Service{{ID: "other", Spec: other}}}),
	} {
		if !strings.Contains(a.body, "miniswarm image rm registry:5000/app:1") {
			t.Errorf("%s is silent about the registry: %d %s", what, a.status, a.body)
		}
	}
	spec.TaskTemplate.ContainerSpec.Image = "app:other"
	plan := dryrun.Request{Services: []dryrun.Service{{ID: "web", Spec: spec}}}
	if a := w.do("POST", "/miniswarm/plan", plan); a.status != 422 {
		t.Errorf("the dry run accepts another platform: %d %s", a.status, a.body)
	}
}

func TestPushedImageHidesNoOther(t *testing.T) {
	t.Parallel()
	pushed := "sha256:" + strings.Repeat("1", 64)
	for name, c := range map[string]struct {
		image, id string
		digests   []string
		want      int
	}{
		"another image":            {"app:1", pushed, nil, 422},
		"resolved by the client":   {"app:1@" + pushed, pushed, nil, 422},
		"the cluster's by name":    {cluster.ImageHost + "/app:1", pushed, nil, 201},
		"the same manifest":        {"app:1", someDigest, nil, 201},
		"pulled from the registry": {"app:1", pushed, []string{someDigest}, 201},
	} {
		w := newWorld(t)
		w.control.put(t, append(aCluster(), &cluster.Image{
			ID: c.id, Names: []cluster.ImageName{{Name: "app:1"}}, Blobs: []cluster.Blob{{Digest: c.id}},
			Platforms: []swarm.Platform{{OS: "linux"}}, RegistryDigests: c.digests,
		})...)
		for n := range w.control.snapshot().Nodes() {
			upgraded := *n
			upgraded.Description = cluster.WithFeatureLevel(n.Description, cluster.CurrentFeatureLevel)
			upgraded.Description.Platform = swarm.Platform{OS: "linux", Architecture: "x86_64"}
			w.control.put(t, &upgraded)
		}
		w.engine.registryServes("app:1")
		spec := serviceSpec("web")
		spec.TaskTemplate.ContainerSpec.Image = c.image
		a := w.do("POST", "/services/create", spec, headerRegistryAuth, "auth")
		if a.status != c.want || c.want == 422 && !strings.Contains(a.body, "as miniswarm.internal/app:1") {
			t.Errorf("%s: got %d %s, want %d", name, a.status, a.body, c.want)
		}
	}
}
