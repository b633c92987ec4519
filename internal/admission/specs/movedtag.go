package specs

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/image/imageref"
)

// This file detects that replicas are replaced because an image's tag now points to another digest.

// labelStackImage repeats the image as the Compose file has it.
const labelStackImage = "com.docker.stack.image"

// MovedTag returns the image's tag if the replicas of a stack's service are replaced only because a registry has
// another image under it, and otherwise "". Both specifications are as the cluster stores them.
func MovedTag(old, spec swarm.ServiceSpec) string {
	tag := spec.Labels[labelStackImage]
	written := swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: tag}}
	if spec.Mode.ReplicatedJob != nil || spec.Mode.GlobalJob != nil || tag != old.Labels[labelStackImage] ||
		!imageref.SameTag(written, old.TaskTemplate) || !imageref.SameTag(written, spec.TaskTemplate) ||
		imageref.SameDigest(spec.TaskTemplate, old.TaskTemplate) || !SameMeaning(otherCauses(old), otherCauses(spec)) {
		return ""
	}
	return tag
}

// otherCauses returns the parts of a specification, except the image, whose change replaces tasks.
func otherCauses(spec swarm.ServiceSpec) swarm.ServiceSpec {
	c := *spec.TaskTemplate.ContainerSpec
	c.Image = ""
	spec.TaskTemplate.ContainerSpec = &c
	return swarm.ServiceSpec{TaskTemplate: spec.TaskTemplate, EndpointSpec: spec.EndpointSpec}
}
