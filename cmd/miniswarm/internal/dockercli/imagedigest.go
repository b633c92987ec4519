package dockercli

import (
	"cmp"
	"context"
	"strings"
	"sync"

	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/registry"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/image/imageref"
)

// imageResolver gives images their tag, digest and platforms, for real requests and dry runs alike. Docker's client
// would do that too, but drops a service's digest if the registry does not respond.
type imageResolver struct {
	// responses caches one response for each image and its credentials: the services of a stack get the same digest,
	// and wait only once for an unreachable registry.
	responses sync.Map // registryResponse by [2]string
}

type registryResponse struct {
	found registry.DistributionInspect
	err   error
}

// addTag gives the image of t the tag "latest" if it has none. It returns nil for a name that the daemon will refuse.
func addTag(t *swarm.TaskSpec) reference.Named {
	if t.ContainerSpec == nil {
		return nil
	}
	c := *t.ContainerSpec
	named, err := reference.ParseNormalizedNamed(c.Image)
	if err != nil {
		return nil
	}
	c.Image, t.ContainerSpec = reference.FamiliarString(reference.TagNameOnly(named)), &c
	return named
}

// resolve looks up the image of t in its registry. old is what the service has now; it is empty for a new service. If
// the lookup fails, resolve returns a warning.
func (r *imageResolver) resolve(
	ctx context.Context, cl client.APIClient, t *swarm.TaskSpec, old swarm.TaskSpec, auth string,
) (warnings []string) {
	named := addTag(t)
	if named == nil {
		return nil
	}
	image := t.ContainerSpec.Image
	found, err := r.ask(ctx, cl, image, auth)
	if imageref.IsRateLimited(err) {
		kept := imageref.Keep(t, old, "") != ""
		return []string{rateLimitWarning(image, kept, imageref.HasDigest(*t))}
	}
	if err != nil {
		cause := "its registry did not return the current one (" +
			strings.TrimPrefix(err.Error(), "Error response from daemon: ") + ")"
		return []string{cmp.Or(imageref.Keep(t, old, cause), imageref.NoDigestWarning(image))}
	}
	if _, pinned := named.(reference.Digested); !pinned {
		t.ContainerSpec.Image += "@" + found.Descriptor.Digest.String()
	}
	if len(found.Platforms) == 0 {
		return nil
	}
	placement := *cmp.Or(t.Placement, &swarm.Placement{})
	placement.Platforms, t.Placement = nil, &placement
	for _, p := range found.Platforms {
		if strings.EqualFold(p.Architecture, "arm") {
			p.Architecture = "" // nodes report a variant, such as armv7l
		}
		placement.Platforms = append(placement.Platforms, swarm.Platform{Architecture: p.Architecture, OS: p.OS})
	}
	return nil
}

func rateLimitWarning(image string, keptDigest, hasDigest bool) string {
	result := "Pulls may fail too."
	switch {
	case keptDigest:
		result += " The service keeps its digest, so a newer push is not deployed."
	case !hasDigest:
		result += " The service gets no digest, so nodes may run different versions."
	}
	return "cannot look up image " + image + ": the registry's rate limit is reached (HTTP 429).\n" + result + "\n" +
		"Try again later, run 'docker login' and add --with-registry-auth, or use a registry mirror."
}

func (r *imageResolver) ask(
	ctx context.Context, cl client.APIClient, image, auth string,
) (registry.DistributionInspect, error) {
	key := [2]string{image, auth}
	if known, ok := r.responses.Load(key); ok {
		a := known.(registryResponse)
		return a.found, a.err
	}
	found, err := cl.DistributionInspect(ctx, image, auth)
	r.responses.Store(key, registryResponse{found, err})
	return found, err
}

// ResolveImages looks up several images concurrently, so that the responses are cached when their services are written.
// It returns the digests of those that were found.
func (c *recordingCLI) ResolveImages(ctx context.Context, logins map[string]string) map[string]string {
	rec := c.recorder()
	var mu sync.Mutex // guards digests
	digests := make(map[string]string)
	var g errgroup.Group
	g.SetLimit(daemonclient.ParallelRequests(c.DockerEndpoint().Host))
	for image, auth := range logins {
		t := swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: image}}
		if addTag(&t) == nil {
			continue
		}
		g.Go(func() error {
			found, err := rec.images.ask(ctx, rec.APIClient, t.ContainerSpec.Image, auth)
			mu.Lock()
			defer mu.Unlock()
			if err == nil { // the write warns of an error
				digests[image] = found.Descriptor.Digest.String()
			}
			return nil
		})
	}
	_ = g.Wait() // no function returns an error
	return digests
}
