package dryrun

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"
)

func TestDigestOfAnUnchangedImageIsKept(t *testing.T) {
	for _, c := range []struct{ stored, requested, want string }{
		{"web:1@sha256:ab", "web:1", "web:1@sha256:ab"},
		{"web:1@sha256:ab", "docker.io/library/web:1", "web:1@sha256:ab"},
		{"web:1@sha256:ab", "web:2", "web:2"},
		{"web:1", "web:1", "web:1"},
	} {
		old := swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: c.stored}}}
		spec := swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: c.requested}}}
		if keepDigest(&spec, old); spec.TaskTemplate.ContainerSpec.Image != c.want {
			t.Errorf("%s requested as %s: %s", c.stored, c.requested, spec.TaskTemplate.ContainerSpec.Image)
		}
	}
}
