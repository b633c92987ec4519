package specs

import (
	"fmt"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/image/imagepin"
)

// This file tells the user when replicas are replaced because an image's tag now points to another digest.

// labelStackImage repeats the image as the Compose file has it.
const labelStackImage = "com.docker.stack.image"

// PullPolicyHint ends the note of [MovedTagNotes]. The leader knows neither the file nor the flags of a dry run.
const PullPolicyHint = `; "pull_policy: missing" in the Compose file prevents that, unless --resolve-image overrides it`

// MovedTagNotes returns a note if the replicas of a stack's service are replaced only because a registry has another
// image under the same tag. Both specifications are as the cluster stores them.
func MovedTagNotes(old, spec swarm.ServiceSpec) []string {
	tag := spec.Labels[labelStackImage]
	written := swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: tag}}
	if spec.Mode.ReplicatedJob != nil || spec.Mode.GlobalJob != nil || tag != old.Labels[labelStackImage] ||
		!imagepin.SameTag(written, old.TaskTemplate) || !imagepin.SameTag(written, spec.TaskTemplate) ||
		imagepin.SameDigest(spec.TaskTemplate, old.TaskTemplate) || !SameMeaning(otherCauses(old), otherCauses(spec)) {
		return nil
	}
	return []string{fmt.Sprintf("its replicas are replaced only because the tag %s now points to another image%s",
		tag, PullPolicyHint)}
}

// otherCauses returns the parts of a specification, except the image, whose change replaces tasks.
func otherCauses(spec swarm.ServiceSpec) swarm.ServiceSpec {
	c := *spec.TaskTemplate.ContainerSpec
	c.Image = ""
	spec.TaskTemplate.ContainerSpec = &c
	return swarm.ServiceSpec{TaskTemplate: spec.TaskTemplate, EndpointSpec: spec.EndpointSpec}
}
