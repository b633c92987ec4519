package deploy

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/client/imagebuild"
	"github.com/miniswarm/miniswarm/internal/image/imageref"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
)

// This file decides whether a deployment resolves a service's image tag to a digest again, or keeps the deployed
// digest. That depends on --resolve-image, on Compose's pull_policy, and on whether an image of that name was pushed to
// the cluster (a stored image).

// keepsImage reports whether a deployed service keeps its image, with the digest and platforms that it has.
func (f *facts) keepsImage(spec swarm.ServiceSpec) bool {
	old, exists := f.deployed[spec.Name]
	if !exists {
		return false
	}
	if f.keepsTag(spec) && !f.isPushed(spec) {
		return true
	}
	sameName := spec.TaskTemplate.ContainerSpec.Image == old.Spec.Labels[compose.LabelImage]
	return sameName && f.ResolveImage != "always" || imageref.SameDigest(spec.TaskTemplate, old.Spec.TaskTemplate)
}

// keepsTag reports whether a service runs its tag from a registry, and its pull policy says not to resolve it again.
func (f *facts) keepsTag(spec swarm.ServiceSpec) bool {
	return f.pullPolicy(spec.Name) != compose.PullAlways &&
		runsTag(f.deployed[spec.Name], spec.TaskTemplate.ContainerSpec.Image)
}

// findPushed lists the cluster's images: a pull policy must not hide a push, nor a push an image of a registry.
func (d *deployment) findPushed(ctx context.Context) (err error) {
	d.clusterImages, err = daemonclient.Images(ctx, d.env.Client())
	if err != nil {
		return fmt.Errorf("cannot list the cluster's images: %w", err)
	}
	return nil
}

// isPushed reports whether the cluster stores an image under the name that a service has in the file.
func (f *facts) isPushed(spec swarm.ServiceSpec) bool {
	name, _ := imagebuild.Tagged(spec.TaskTemplate.ContainerSpec.Image) // an invalid name matches none
	return slices.ContainsFunc(f.clusterImages, func(img api.Image) bool { return slices.Contains(img.Names, name) })
}

// pullPolicy returns the pull policy of a service. With --resolve-image, only that flag decides.
func (f *facts) pullPolicy(service string) compose.PullPolicy {
	if f.OverridesPullPolicy {
		return compose.PullAlways
	}
	return compose.PullPolicyOf(f.stack, f.key(service))
}

// runsTag reports whether a service has the tag that a file names, with any digest. A stored image has another name in
// the service, so a push is deployed under every pull policy, like a local build under Compose.
func runsTag(svc swarm.Service, written string) bool {
	running, _, _ := strings.Cut(imageOf(svc), "@")
	has, _ := imagebuild.Tagged(running) // an invalid name matches none
	wants, err := imagebuild.Tagged(written)
	return err == nil && has == wants
}

// needsLookup reports whether the registry is asked about a service's image. Each lookup downloads a manifest, which
// may count toward the registry's rate limit.
func (f *facts) needsLookup(spec swarm.ServiceSpec) bool {
	isUnbuilt := slices.Contains(f.unbuilt, spec.TaskTemplate.ContainerSpec.Image)
	return f.ResolveImage != "never" && !isUnbuilt && !f.keepsImage(spec)
}

// queryRegistries concurrently looks up the digests that writeService will need. A distant registry takes about a
// second for each image, which would otherwise be most of an unchanged deployment.
func (d *deployment) queryRegistries(ctx context.Context) (digests map[string]string) {
	logins := make(map[string]string) // by image
	for _, spec := range d.specs.Services {
		if d.needsLookup(spec) {
			image := spec.TaskTemplate.ContainerSpec.Image
			logins[image] = d.login(image)
		}
	}
	return d.env.ResolveImages(ctx, logins)
}

// prefetchDigests fills the client's cache while the nodes look for Compose, so that a redeployment does not wait for
// both in turn. A build would change which images need a lookup.
func (d *deployment) prefetchDigests(ctx context.Context) error {
	hasBuild := func(key string) bool {
		has, _ := d.stack.HasBuild(key)
		return has
	}
	if len(d.deployed) > 0 && !slices.ContainsFunc(slices.Concat(d.waves...), hasBuild) {
		d.queryRegistries(ctx)
	}
	return ctx.Err()
}

// login returns the user's credentials for an image's private registry, if --with-registry-auth is given.
func (d *deployment) login(image string) (auth string) {
	if d.SendAuth {
		auth, _ = d.env.RegistryLogin(image) // writeService reports an error
	}
	return auth
}
