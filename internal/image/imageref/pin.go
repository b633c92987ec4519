package imageref

import (
	"cmp"
	"fmt"

	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/swarm"
)

// This file keeps a service pinned to its image digest while the registry cannot resolve the tag. Without the digest
// the image would differ, and all replicas would be replaced.

// SameTag reports whether the image of t has no digest, and the image of old has the same tag with a digest.
func SameTag(t, old swarm.TaskSpec) bool {
	tag, hasDigest := taggedName(t)
	oldTag, hadDigest := taggedName(old)
	return tag != "" && tag == oldTag && hadDigest && !hasDigest
}

// SameDigest reports whether t and old name the same image, with a digest. The registry has nothing new about it.
func SameDigest(t, old swarm.TaskSpec) bool {
	if !HasDigest(t) || !HasDigest(old) {
		return false
	}
	named, _ := reference.ParseNormalizedNamed(t.ContainerSpec.Image) // HasDigest has parsed both
	oldNamed, _ := reference.ParseNormalizedNamed(old.ContainerSpec.Image)
	return named.String() == oldNamed.String()
}

// HasDigest reports whether the image of t has a digest.
func HasDigest(t swarm.TaskSpec) bool {
	_, has := taggedName(t)
	return has
}

// taggedName returns the image's name and tag, or "" if it has a digest and no tag, or is invalid.
func taggedName(t swarm.TaskSpec) (tag string, hasDigest bool) {
	if t.ContainerSpec == nil {
		return "", false
	}
	named, err := reference.ParseNormalizedNamed(t.ContainerSpec.Image)
	if err != nil {
		return "", false
	}
	if tagged, ok := reference.TagNameOnly(named).(reference.Tagged); ok {
		tag = named.Name() + ":" + tagged.Tag()
	}
	_, hasDigest = named.(reference.Digested)
	return tag, hasDigest
}

// Keep gives t the image of old, if [SameTag] holds, and returns the warning for the user. cause says why the digest
// is not known. Keep returns "" if it has not changed the image.
func Keep(t *swarm.TaskSpec, old swarm.TaskSpec, cause string) (warning string) {
	if SameTag(*t, old) {
		c := *t.ContainerSpec
		warning = fmt.Sprintf("image %s keeps the digest that it has in the service, because %s.\n"+
			"A newer push is not deployed. If the registry needs a login, add --with-registry-auth.", c.Image, cause)
		c.Image, t.ContainerSpec = old.ContainerSpec.Image, &c
	}
	KeepPlatforms(t, old)
	return warning
}

// KeepPlatforms gives t the platforms of old, if t has none and both have the same image. The platforms come from the
// registry, too.
func KeepPlatforms(t *swarm.TaskSpec, old swarm.TaskSpec) {
	if t.ContainerSpec == nil || old.ContainerSpec == nil || t.ContainerSpec.Image != old.ContainerSpec.Image ||
		!LosesPlatforms(*t, old) {
		return
	}
	placement := *cmp.Or(t.Placement, &swarm.Placement{})
	placement.Platforms, t.Placement = old.Placement.Platforms, &placement
}

// LosesPlatforms reports whether old has platforms and t has none.
func LosesPlatforms(t, old swarm.TaskSpec) bool {
	has := func(t swarm.TaskSpec) bool { return t.Placement != nil && len(t.Placement.Platforms) > 0 }
	return has(old) && !has(t)
}

// NoDigestWarning returns Docker's warning about an image whose digest is unknown.
func NoDigestWarning(image string) string {
	return fmt.Sprintf("image %[1]s could not be accessed on a registry to record\nits digest. "+
		"Each node will access %[1]s independently,\npossibly leading to different nodes running different\n"+
		"versions of the image.\n", image)
}
