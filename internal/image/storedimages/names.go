// Package storedimages manages the records of stored images, which the cluster holds in its own image store: it
// resolves names, pins specs to digests, and decides on image retention. Its functions read a snapshot and return
// values or changes. Package imagestore stores the blobs.
package storedimages

import (
	"strings"

	"github.com/distribution/reference"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
)

// Name returns the stored form of a name that a user pushes under: short, and with a tag.
func Name(typed string) (string, error) {
	named, err := reference.ParseNormalizedNamed(strings.TrimPrefix(typed, cluster.ImageHost+"/"))
	if err != nil {
		return "", apierror.BadRequest("invalid image name %q: %v; write it as NAME[:TAG], in lowercase", typed, err)
	}
	if _, has := named.(reference.Digested); has {
		return "", apierror.BadRequest("invalid image name %q: write it as NAME[:TAG], without a digest", typed)
	}
	name := reference.FamiliarString(reference.TagNameOnly(named))
	if _, err := reference.ParseNormalizedNamed(inSpec(name)); err != nil {
		return "", apierror.BadRequest("invalid image name %q: %v; give the image a simpler name", typed, err)
	}
	return name, nil
}

// inSpec returns what a spec has before the digest.
func inSpec(name string) string { return strings.TrimSuffix(cluster.KeptRef(name, ""), "@") }

// repository returns a name without its tag.
func repository(name string) string {
	if i := strings.LastIndexAny(name, ":/"); i >= 0 && name[i] == ':' {
		return name[:i]
	}
	return name
}

// Internal reports whether a reference names the cluster as its registry. No registry may be asked about it.
func Internal(ref string) bool { return strings.HasPrefix(ref, cluster.ImageHost+"/") }

// Find returns the image that a reference means, and its stored name. It returns nil if the cluster stores none. With a
// digest, former names count too.
func Find(snap *cluster.Snapshot, ref string) (_ *cluster.Image, name string) {
	if snap.Len(cluster.KindImage) == 0 {
		return nil, ""
	}
	typed, id, hasDigest := strings.Cut(ref, "@")
	want, err := Name(typed)
	if err != nil {
		return nil, ""
	}
	anyTag := hasDigest && repository(typed) == typed
	same := func(name string) bool {
		a, b := name, want
		if Internal(ref) {
			a, b = inSpec(a), inSpec(b)
		}
		return a == b || anyTag && repository(a) == repository(b)
	}
	for img := range snap.Images() {
		for _, n := range img.Names {
			if (img.ID == id || !hasDigest && !n.Former) && same(n.Name) {
				return img, n.Name
			}
		}
	}
	return nil, ""
}

// currentNames returns the names that stand for an image.
func currentNames(img *cluster.Image) (names []string) {
	for _, n := range img.Names {
		if !n.Former {
			names = append(names, n.Name)
		}
	}
	return names
}

// Title returns what messages call an image.
func Title(img *cluster.Image) string {
	if names := currentNames(img); len(names) > 0 {
		return names[0]
	}
	if len(img.Names) > 0 {
		return img.Names[0].Name + " (" + shortID(img.ID) + ")"
	}
	return shortID(img.ID)
}

func shortID(id string) string {
	hex := strings.TrimPrefix(id, "sha256:")
	return hex[:min(len(hex), 12)]
}
