package imagecheck

import (
	"cmp"
	"net/http"
	"strings"

	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/registry"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/api/types/versions"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/image/imageref"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/apiversion"
)

// This file pins a service's image tag to a digest, so that all nodes run the same image. Docker's clients differ in
// whether they look up the digest themselves, so the rule depends on the client and its API version.

// unpinned returns an image with its tag. ok is false if the image has a digest or an invalid name.
func unpinned(image string) (tagged string, ok bool) {
	named, err := reference.ParseNormalizedNamed(image)
	if _, pinned := named.(reference.Digested); err != nil || pinned {
		return "", false
	}
	return reference.FamiliarString(reference.TagNameOnly(named)), true
}

// labelStackImage has the image of a stack's service as the Compose file names it.
const labelStackImage = "com.docker.stack.image"

// digestRule says what becomes of an image that a client sends without a digest.
type digestRule int

const (
	// asSent leaves the image: clients from API 1.30 on ask /distribution themselves, or have chosen not to.
	asSent digestRule = iota
	// lookUp adds the registry's digest.
	lookUp
	// keepStored keeps the service's digest, because the client has asked the registry in vain.
	keepStored
	// keepIfLookupFails is keepStored if the registry does not respond to the daemon either, and otherwise asSent.
	keepIfLookupFails
)

// digestRuleFor returns the rule for a request. old is empty for a new service.
func digestRuleFor(version, userAgent string, spec, old swarm.ServiceSpec) digestRule {
	client, isDocker := strings.CutPrefix(userAgent, "Docker-Client/")
	sameTag := imageref.SameTag(spec.TaskTemplate, old.TaskTemplate)
	switch {
	case sameTag && redeploysStack(spec, old):
		return keepStored // with --resolve-image never or changed, the client would have sent the digest
	case versions.LessThan(version, "1.30"):
		return lookUp
	case !imageref.HasDigest(old.TaskTemplate), spec.Labels[labelStackImage] != old.Labels[labelStackImage]:
		return asSent
	case !versions.LessThan(version, "1.52") || isDocker && !versions.LessThan(client, "29"):
		return lookUp // "service update --image" of docker 29 forgets to ask; its other commands do not
	case sameTag && isDocker:
		return keepIfLookupFails
	}
	return asSent
}

// redeploysStack reports whether spec comes from a Compose file that names the same image as before. "service update"
// sends the stored platforms back; "stack deploy" has platforms only from the registry.
func redeploysStack(spec, old swarm.ServiceSpec) bool {
	image := spec.Labels[labelStackImage]
	return image != "" && image == old.Labels[labelStackImage] &&
		imageref.LosesPlatforms(spec.TaskTemplate, old.TaskTemplate)
}

// PinDigest gives the service's image a digest as digestRuleFor says. old is the service that is updated, or nil. It
// returns a warning if the registry's digest is not known.
func (ch *Checker) PinDigest(r *http.Request, spec *swarm.ServiceSpec, old *cluster.Service) []string {
	old = cmp.Or(old, &cluster.Service{})
	image, auth := ImageOf(*spec), r.Header.Get(registry.AuthHeader)
	task, stored := &spec.TaskTemplate, old.Spec.TaskTemplate
	if redeploysStack(*spec, old.Spec) {
		imageref.KeepPlatforms(task, stored)
	}
	tagged, ok := unpinned(image)
	if !ok {
		return nil
	}
	switch digestRuleFor(apiversion.Of(r), r.UserAgent(), *spec, old.Spec) {
	case asSent:
		return nil
	case keepIfLookupFails:
		if _, err := ch.engine.ImageDigest(r.Context(), tagged, auth); err == nil {
			return nil
		}
	case lookUp:
		digest, err := ch.engine.ImageDigest(r.Context(), tagged, cmp.Or(auth, old.RegistryAuth))
		if err == nil {
			task.ContainerSpec.Image = tagged + "@" + digest
			return nil
		}
		ch.logger.Warn("image digest lookup failed", "image", image, "err", err,
			"todo", "check the image's name and the registry login")
	case keepStored:
	}
	kept := imageref.Keep(task, stored, "its registry did not return the current one")
	return []string{cmp.Or(kept, imageref.NoDigestWarning(image))}
}
