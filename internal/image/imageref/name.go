package imageref

import (
	"cmp"
	"strings"

	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/swarm"
)

// Short returns an image's short name with its tag, such as web:latest. The engine and its tools use this form.
func Short(image string) string {
	named, err := reference.ParseNormalizedNamed(image)
	if err != nil {
		return image // it is an image id
	}
	return reference.FamiliarString(reference.TagNameOnly(named))
}

// Repository returns the full name without tag and digest, such as docker.io/library/web, or "" if it is invalid.
func Repository(image string) string {
	named, err := reference.ParseNormalizedNamed(image)
	if err != nil {
		return ""
	}
	return named.Name()
}

// Split returns an image's repository as it is written, and its tag or "". An invalid name is returned whole.
func Split(image string) (repository, tag string) {
	name, _, _ := strings.Cut(image, "@")
	parts := reference.ReferenceRegexp.FindStringSubmatch(name)
	if parts == nil {
		return name, ""
	}
	return parts[1], parts[2]
}

// SameRegistry reports whether the images of two services come from one registry.
func SameRegistry(a, b *swarm.ServiceSpec) bool {
	registry := func(spec *swarm.ServiceSpec) string {
		image := cmp.Or(spec.TaskTemplate.ContainerSpec, &swarm.ContainerSpec{}).Image
		if named, err := reference.ParseNormalizedNamed(image); err == nil {
			return reference.Domain(named)
		}
		return image
	}
	return registry(a) == registry(b)
}
