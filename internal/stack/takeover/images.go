package takeover

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/image/imageref"
)

// Image says where a service's image comes from.
type Image struct {
	// Digest is what the registry has for the tag, if it has said so.
	Digest  string
	IsBuilt bool
	// IsUnavailable is set if the registry lacks or denies the image, so that the node will use its own.
	IsUnavailable bool
	// KeepsVersion is set if the user has asked not to follow the tag.
	KeepsVersion bool
}

// compareImage lets no unchanged tag bring another version. A newer database may convert its files, and then there is
// no way back.
func (d *decider) compareImage(s Service, replicas []api.ComposeContainer) {
	if s.Image.IsBuilt || len(replicas) == 0 {
		return
	}
	c := replicas[max(0, slices.IndexFunc(replicas, func(c api.ComposeContainer) bool { return c.Running }))]
	name, had := s.TaskTemplate.ContainerSpec.Image, digestsOf(c)
	_, digest, isPinned := strings.Cut(name, "@")
	if !isPinned {
		digest = s.Image.Digest
	}
	hasLostTag := c.Details != nil && c.Details.HasLostTag
	isLocal := len(had) == 0 && digest == "" && !hasLostTag
	const unknown = "%s may get another version of %s than it has under Compose, because %s"
	switch {
	case slices.Contains(had, digest):
	case imageref.Short(name) != imageref.Short(c.Image):
		d.warn("%s gets image %s instead of %s. If that converts its data, Compose's version may no longer read it",
			s.Name, name, c.Image)
	case isPinned, isLocal:
	case len(had) == 0:
		d.refuseUnlessForced(fmt.Sprintf(unknown, s.Name, name, "Compose's image has no digest from the registry"),
			"First run 'docker compose up -d --pull always'. If Compose has built the image, add --build.")
	case c.Running && s.Image.KeepsVersion:
		d.Images[s.Name] = WithDigest(name, had[0])
	case s.Image.IsUnavailable && !hasLostTag: // containerd's image store gives even a local build a digest
	case digest == "":
		d.refuseUnlessForced(fmt.Sprintf(unknown, s.Name, name, "its tag was not resolved in the registry"),
			"For a private image, add --with-registry-auth. To keep Compose's version, write 'image: "+
				WithDigest(name, had[0])+"'.")
	case c.Running:
		d.refuse("%s would get another version of %s than it has under Compose; add 'pull_policy: missing' to keep "+
			"it, or first run 'docker compose up -d --pull always'", s.Name, name)
	default: // an earlier stack may have run the newer version on this data
		d.refuse("the tag of %s has moved since Compose ran it; give %s the version that last used its data:\n"+
			"    image: %s  # Compose's\n    image: %s  # the newest",
			name, s.Name, WithDigest(name, had[0]), WithDigest(name, digest))
	}
}

// digestsOf returns the digests that a container's image has in its own repository.
func digestsOf(c api.ComposeContainer) (digests []string) {
	for _, ref := range c.Digests {
		if _, digest, _ := strings.Cut(ref, "@"); repository(ref) == repository(c.Image) {
			digests = append(digests, digest)
		}
	}
	return digests
}

// WithDigest pins an image, unless it is pinned already.
func WithDigest(image, digest string) string {
	if strings.Contains(image, "@") {
		return image
	}
	return imageref.Short(image) + "@" + digest
}

func repository(image string) string { return cmp.Or(imageref.Repository(image), image) }

// Program returns an image's name without its registry, namespace and version.
func Program(image string) string { return path.Base(repository(image)) }
