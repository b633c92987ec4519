package admit

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-units"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/access/grants"
	"github.com/miniswarm/miniswarm/internal/image/imageref"
	"github.com/miniswarm/miniswarm/internal/image/storedimages"
)

// This file authorizes the images that a deploy key deploys or pushes, and its use of private registry credentials. A
// grant has the key's permissions. A stored ("kept") image is one that the managers store in place of a registry.

// storedImages refuses images and files that the cluster stores for other owners. Missing ones are refused later,
// except in a dry run.
func (az *authorizer) storedImages(stack string, task *swarm.TaskSpec) *denial {
	for _, id := range cluster.StoredImages(task) {
		if img := az.snap.Image(id); img != nil && !az.mayUse(stack, img) {
			field := containerField + "Mounts"
			if own, _ := cluster.StoredImage(task.ContainerSpec.Image); own == id {
				field = containerField + "Image"
			}
			return &denial{field, "the cluster stores " + id + " for another owner",
				"push it with this key, or " + deployOnce}
		}
	}
	return nil
}

func (az *authorizer) mayUse(stack string, img *cluster.Image) bool {
	if slices.Contains(img.PushedBy, az.grant.Origin()) {
		return true
	}
	return az.stackHasUsed(stack, func(spec *swarm.ServiceSpec) bool {
		return slices.Contains(cluster.StoredImages(&spec.TaskTemplate), img.ID)
	})
}

// HasImage reports whether the key has pushed a stored image, or one of its stacks has had it.
func HasImage(snap *cluster.Snapshot, grant *cluster.Grant, img *cluster.Image) bool {
	az := &authorizer{snap: snap, grant: grant}
	return slices.ContainsFunc(grant.Stacks, func(stack string) bool { return az.mayUse(stack, img) })
}

// SameRepository reports whether two images differ at most in tag and digest. Stored registry credentials apply only
// within one repository: otherwise the key could send them to a registry of its own, or read other private images.
func SameRepository(a, b string) bool {
	repository := imageref.Repository(a)
	return repository != "" && repository == imageref.Repository(b)
}

// checkRegistryImage replaces registry credentials that were given for another repository by those that the stack has
// for this one, if any. If the image is new to the stack, it adds it to [Result.Pulls].
func (az *authorizer) checkRegistryImage(stack string, next *cluster.Service) {
	image := containerOf(&next.Spec).Image
	isGiven, stored := next.RegistryAuth == az.login, ""
	given := func(spec *swarm.ServiceSpec, login string) {
		if spec != nil && SameRepository(containerOf(spec).Image, image) {
			isGiven, stored = isGiven || login == next.RegistryAuth, cmp.Or(stored, login)
		}
	}
	if old := az.snap.Service(next.ID); old != nil {
		given(&old.Spec, old.RegistryAuth)
		given(old.PreviousSpec, old.PreviousRegistryAuth)
	}
	for r := range az.snap.Releases() {
		for i := 0; i < len(r.Services) && r.Stack == stack; i++ {
			given(&r.Services[i], r.Logins[r.Services[i].Name])
		}
	}
	if !isGiven {
		next.RegistryAuth = stored
	}
	_, isStored := cluster.StoredImage(image)
	usesImage := func(spec *swarm.ServiceSpec) bool { return containerOf(spec).Image == image }
	if !isStored && !az.stackHasUsed(stack, usesImage) {
		az.result.Pulls = append(az.result.Pulls, Pull{next.Spec.Name, image, next.RegistryAuth})
	}
}

// Push records the key in an image that it pushes, and returns the names that the image may get. A name outranks the
// registry for all stacks. So a deployment, which names its images by digest, gets only those of the key's stacks.
func Push(snap *cluster.Snapshot, grant *cluster.Grant, img *cluster.Image, names []string) (kept []string, _ error) {
	az := &authorizer{snap: snap, grant: grant}
	for _, name := range names {
		stack := StackFor(grant, name)
		holder, _ := storedimages.Find(snap, name)
		usesIt := func(spec *swarm.ServiceSpec) bool {
			used, _, _ := strings.Cut(containerOf(spec).Image, "@")
			used, _ = storedimages.Name(used)
			return used == name
		}
		switch {
		case !strings.Contains(name, "/") && az.newName(stack, "", name) == nil &&
			(holder == nil || az.mayUse(stack, holder) || len(holder.PushedBy) > 0) &&
			cmp.Or(az.serviceOutside(stack, usesIt), az.lockedUser(stack, usesIt)) == nil:
			kept = append(kept, name)
		case !img.ForDeployment:
			return nil, refusal(grant, "image "+name, &denial{"Names", "the name would apply to other stacks too",
				"use a new name that begins with " + stack + "_, or an administrator can push it"})
		}
	}
	if !slices.Contains(img.PushedBy, grant.Origin()) {
		img.PushedBy = append(slices.Clip(img.PushedBy), grant.Origin())
	}
	return kept, CheckImageQuota(snap, grant, img.Blobs)
}

// CheckImageQuota refuses blobs with which the key would have pushed more than its limit.
func CheckImageQuota(snap *cluster.Snapshot, grant *cluster.Grant, blobs []cluster.Blob) error {
	blobs = slices.Clip(blobs)
	for img := range snap.Images() {
		if slices.Contains(img.PushedBy, grant.Origin()) {
			blobs = append(blobs, img.Blobs...)
		}
	}
	var total float64
	seen := make(map[cluster.Blob]bool)
	for _, b := range blobs {
		if b.MediaType = ""; !seen[b] {
			seen[b], total = true, total+float64(max(b.Size, 0))
		}
	}
	if total <= float64(grant.MaxBytes) {
		return nil
	}
	return refusal(grant, "push", &denial{"Size", fmt.Sprintf("its images and files would use %s, and its limit is %s",
		units.BytesSize(total), units.BytesSize(float64(grant.MaxBytes))),
		"an administrator can remove images, or allow more with " +
			grants.Command(grant, cluster.Grant{MaxBytes: int64(math.Ceil(total/units.GiB)) * units.GiB})})
}
