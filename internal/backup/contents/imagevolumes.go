package contents

import (
	"fmt"
	"path"
	"slices"

	"github.com/docker/docker/api/types/mount"
)

// This file lists the anonymous volumes that images declare with VOLUME among the data that a full backup leaves out.

const whyAnonymous = "its volume is anonymous; to back it up, mount a named volume there"

// Images returns the images of the services. The state does not say which volumes they declare.
func (p *Plan) Images() (images []string) {
	for _, s := range p.services {
		images = append(images, s.Spec.TaskTemplate.ContainerSpec.Image)
	}
	slices.Sort(images)
	return slices.Compact(images)
}

// LeaveOutImageVolumes names each VOLUME that no mount replaces. declared has their paths by image.
func (p *Plan) LeaveOutImageVolumes(declared map[string][]string) {
	for _, s := range p.services {
		c := s.Spec.TaskTemplate.ContainerSpec
		for _, target := range declared[c.Image] {
			target = path.Join("/", target)
			if !slices.ContainsFunc(c.Mounts, func(m mount.Mount) bool { return path.Clean(m.Target) == target }) {
				p.leaveOut(fmt.Sprintf("%s in service %s", target, s.Spec.Name), whyAnonymous)
			}
		}
	}
}
