package dockercli

import (
	"cmp"
	"context"
	"strings"

	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/swarm"
)

// planService adds a service to a dry run. Its image gets the tag, the digest and the platforms that Docker's client
// adds to a real request, so that both have the same result.
func (r *recordingClient) planService(ctx context.Context, p plannedService, queryRegistry bool, auth string) {
	p.Resolved, p.RegistryAuth = true, auth
	r.resolveImage(ctx, &p.Spec.TaskTemplate, queryRegistry, auth)
	r.plan.Services = append(r.plan.Services, p)
}

func (r *recordingClient) resolveImage(ctx context.Context, t *swarm.TaskSpec, queryRegistry bool, auth string) {
	if t.ContainerSpec == nil {
		return
	}
	c := *t.ContainerSpec
	named, err := reference.ParseNormalizedNamed(c.Image)
	if err != nil {
		return // the daemon refuses the name
	}
	c.Image, t.ContainerSpec = reference.FamiliarString(reference.TagNameOnly(named)), &c
	if !queryRegistry {
		return
	}
	found, err := r.DistributionInspect(ctx, c.Image, auth)
	if err != nil {
		return // a real request goes on without the digest too
	}
	if _, pinned := named.(reference.Digested); !pinned {
		c.Image += "@" + found.Descriptor.Digest.String()
	}
	if len(found.Platforms) == 0 {
		return
	}
	placement := *cmp.Or(t.Placement, &swarm.Placement{})
	placement.Platforms, t.Placement = nil, &placement
	for _, p := range found.Platforms {
		if strings.EqualFold(p.Architecture, "arm") {
			p.Architecture = "" // nodes report a variant, such as armv7l
		}
		placement.Platforms = append(placement.Platforms, swarm.Platform{Architecture: p.Architecture, OS: p.OS})
	}
}
