package volumecopy

import (
	"fmt"
	"path"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
)

// This file describes the data that a service reaches through a volume, but that a copy of the volume lacks.

// UncopiedMount says why a copy lacks the files of a mount, and what to do.
type UncopiedMount struct {
	HostMount
	Why string
}

// LinkedData is a symbolic link in a volume to files that a replica has written outside its mounts.
type LinkedData struct {
	// Link and Target are paths in the container.
	Service, Link, Target string
}

// Gap is data of a service that a copy lacks.
type Gap struct {
	// Target is the path in the container.
	Target, Why string
	IsMount     bool
	// Exclusion is the item of the service's label that excludes it from backups, or "".
	Exclusion string
}

// Gaps returns what a service would lack with a copy of the volume.
func (i Info) Gaps(spec *swarm.ServiceSpec) (gaps []Gap) {
	if spec.TaskTemplate.ContainerSpec == nil {
		return nil
	}
	for _, m := range spec.TaskTemplate.ContainerSpec.Mounts {
		for _, u := range i.Directory.Uncopied {
			if u.HostMount == hostMountOf(m) {
				gaps = append(gaps, Gap{Target: m.Target, Why: u.Why, IsMount: true, Exclusion: exclusionOf(spec, m)})
			}
		}
	}
	for _, l := range i.Linked {
		if l.Service == spec.Name {
			why := fmt.Sprintf("the symbolic link %s leads to files outside the container's mounts, which are lost "+
				"when it stops; copy them into a volume, and mount that there", l.Link)
			exclusion := hostdata.ExclusionOf(spec, hostdata.Enclosing(l.Target)...)
			gaps = append(gaps, Gap{Target: l.Target, Why: why, Exclusion: exclusion})
		}
	}
	return gaps
}

func exclusionOf(spec *swarm.ServiceSpec, m mount.Mount) string {
	return hostdata.ExclusionOf(spec, path.Clean(m.Target), hostMountOf(m).Source)
}
