package storedimages

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

// This file has the rules of image retention: which stored images are still needed, and when the others expire.

const (
	// retainedTags is how many tags of one repository stay although nothing needs them.
	retainedTags = 10
	// grace is how long any other image stays after its push, so that a deployment has time to name it.
	grace = time.Hour
	// replacedGrace is the same for an image whose names stand for others now, unless a deployment has pushed it.
	replacedGrace = time.Minute
)

// neededIDs returns the ids of the images that run or can be rolled back to.
func neededIDs(snap *cluster.Snapshot) map[string]bool {
	ids := map[string]bool{}
	for spec := range snap.NeededSpecs() {
		for _, id := range cluster.StoredImages(spec) {
			ids[id] = true
		}
	}
	return ids
}

// Needed returns those of the references or ids that run or can be rolled back to. They may be of any registry.
func Needed(snap *cluster.Snapshot, refs []string) []string {
	needed, images := neededIDs(snap), map[string]bool{}
	for spec := range snap.NeededSpecs() {
		if c := spec.ContainerSpec; c != nil {
			images[c.Image] = true
		}
	}
	for image := range images {
		tagged, _, _ := strings.Cut(image, "@") // an engine may know the image by its tag alone
		needed[identity(image)], needed[identity(tagged)] = true, true
		if id, kept := cluster.StoredImage(image); kept { // and a kept one by its repository, with the digest as its tag
			needed[repository(tagged)+":"+strings.TrimPrefix(id, "sha256:")] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(refs), func(ref string) bool { return !needed[identity(ref)] })
}

// identity returns the digest of a reference, or else its short name with a tag.
func identity(ref string) string {
	if _, digest, ok := strings.Cut(ref, "@"); ok {
		return digest
	}
	if name, err := Name(ref); err == nil && !Internal(ref) {
		return name
	}
	return ref
}

// namedAfterService reports whether a name has the form STACK_SERVICE:latest, which a deployment gives to a build
// without a name. Each deployment rebuilds such an image, so nothing needs it once its stack has gone. A name such as
// my_app that the user has chosen looks the same; its deployment builds what the cluster lacks.
func namedAfterService(name string) bool {
	return strings.Contains(name, "_") && !strings.Contains(name, "/") && strings.HasSuffix(name, ":latest")
}

// newestTags returns the names that are kept for their own sake.
func newestTags(images []*cluster.Image) map[string]bool {
	var names []cluster.ImageName
	for _, img := range images {
		for _, n := range img.Names {
			if !img.ForDeployment || !namedAfterService(n.Name) {
				names = append(names, n)
			}
		}
	}
	slices.SortFunc(names, func(a, b cluster.ImageName) int {
		return cmp.Or(b.Pushed.Compare(a.Pushed), strings.Compare(a.Name, b.Name))
	})
	newest, count := map[string]bool{}, map[string]int{}
	for _, n := range names {
		if repo := repository(n.Name); !n.Former && count[repo] < retainedTags {
			newest[n.Name] = true
			count[repo]++
		}
	}
	return newest
}

// Grace returns how long after its push an image stays although nothing needs it.
func Grace(img *cluster.Image) time.Duration {
	if len(currentNames(img)) == 0 && len(img.Names) > 0 && !img.ForDeployment {
		return replacedGrace
	}
	return grace
}

// Expired returns the images that the cluster no longer retains. Their removal needs the [RemovalPreconditions].
func Expired(snap *cluster.Snapshot, now time.Time) []*cluster.Image {
	for r := range snap.Releases() {
		// A deployment names an image only when it writes the service, however long that waits for others.
		if r.State == cluster.ReleaseDeploying && !r.Written && r.CreatedAt.Before(now) {
			now = r.CreatedAt
		}
	}
	images := slices.Collect(snap.Images())
	newest := newestTags(images)
	images = slices.DeleteFunc(images, func(img *cluster.Image) bool {
		names := currentNames(img)
		return now.Sub(img.Pushed) < Grace(img) || slices.ContainsFunc(names, func(n string) bool { return newest[n] })
	})
	if len(images) == 0 {
		return nil
	}
	needed := neededIDs(snap)
	return slices.DeleteFunc(images, func(img *cluster.Image) bool { return needed[img.ID] })
}

// Unused returns the ordered names that stay although nothing needs any tag of their repository, as after the removal
// of a stack. It leaves out fresh pushes, and what expires.
func Unused(snap *cluster.Snapshot, now time.Time) (names []string) {
	images := slices.Collect(snap.Images())
	if len(images) == 0 {
		return nil
	}
	needed, inUse := neededIDs(snap), map[string]bool{}
	for _, img := range images {
		for _, n := range img.Names {
			if needed[img.ID] || now.Sub(img.Pushed) < grace {
				inUse[repository(n.Name)] = true
			}
		}
	}
	for name := range newestTags(images) {
		if !inUse[repository(name)] {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// RemovalPreconditions refuse a removal if something may have come to need the image. A new task needs only what its
// service names.
func RemovalPreconditions(snap *cluster.Snapshot) []cluster.Guard {
	return []cluster.Guard{
		{Kind: cluster.KindService, Index: snap.Index()}, {Kind: cluster.KindRelease, Index: snap.Index()},
	}
}
