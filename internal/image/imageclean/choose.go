package imageclean

import (
	"slices"
	"time"

	"github.com/distribution/reference"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/wallclock"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/image/imageproxy"
)

// This file selects the pulled images that image cleanup may remove from the node's engine. A stored image comes from
// the cluster's own image store, and may go as soon as it is unused. An image from a registry goes only while the disk
// is low.

const (
	// A disk is low if less than this share of it is free, and less than lowBytes. The share is the kubelet's.
	lowPercent = 15
	lowBytes   = 20 << 30
	// minIdle is how long an image from a registry stays after its last use. A service that was removed is often
	// created again, and the registry may be slow or limit pulls.
	minIdle = time.Hour
)

// record says that the cluster has brought an image into the engine.
type record struct {
	// Ref is the image as the task's spec has named it.
	Ref string
	// ID is the engine's id. The name may have moved to another image since.
	ID   string
	Used time.Time
}

func (r record) isStored() bool {
	_, isStored := cluster.StoredImage(r.Ref)
	return isStored
}

// explains reports whether the image has one of its names through this pull. An engine adds the name with the digest
// to a tag, but no tag to a name with a digest.
func (r record) explains(name string) bool {
	pulled, err := reference.ParseDockerRef(engineclient.ImageName(r.Ref))
	has, hasErr := reference.ParseDockerRef(name)
	if err != nil || hasErr != nil {
		return false
	}
	if _, digested := has.(reference.Digested); digested {
		return has.Name() == pulled.Name()
	}
	return has.String() == pulled.String()
}

// candidate is an image that may go unless the cluster needs it.
type candidate struct {
	id string
	// remove has the names to remove, or else the id.
	remove []string
	// refs has all that a spec may call the image.
	refs []string
	// onlyIfDiskLow is set for an image from a registry.
	onlyIfDiskLow bool
	used          time.Time
}

// choose returns the images that may go, the longest unused first. disowned has the records that no longer count: the
// image is gone, or somebody else has a name for it too.
func choose(
	records []record, images []engineclient.StoredImage, now time.Time,
) (candidates []candidate, disowned []record) {
	byID := map[string][]record{}
	for _, r := range records {
		byID[r.ID] = append(byID[r.ID], r)
	}
	for _, image := range images {
		pulls := byID[image.ID]
		if delete(byID, image.ID); len(pulls) == 0 {
			continue
		}
		if slices.ContainsFunc(image.Names, func(name string) bool { return !explained(pulls, name) }) {
			// Only the names of stored images can be taken from it safely. The containerd store removes a tag together
			// with the digest of its repository.
			for _, r := range pulls {
				if !r.isStored() {
					disowned = append(disowned, r)
				}
			}
			pulls = slices.DeleteFunc(pulls, func(r record) bool { return !r.isStored() })
		}
		if len(pulls) == 0 || image.InUse {
			continue
		}
		if c := candidateOf(image, pulls, now); !c.onlyIfDiskLow || now.Sub(c.used) >= minIdle {
			candidates = append(candidates, c)
		}
	}
	for _, r := range records {
		if byID[r.ID] != nil {
			disowned = append(disowned, r)
		}
	}
	slices.SortStableFunc(candidates, func(a, b candidate) int { return a.used.Compare(b.used) })
	return candidates, disowned
}

func explained(pulls []record, name string) bool {
	return imageproxy.Temporary(name) || slices.ContainsFunc(pulls, func(r record) bool { return r.explains(name) })
}

func candidateOf(image engineclient.StoredImage, pulls []record, now time.Time) candidate {
	c := candidate{id: image.ID, refs: []string{image.ID}}
	for _, name := range image.Names {
		if explained(pulls, name) {
			c.remove = append(c.remove, name)
		}
	}
	c.refs = append(c.refs, c.remove...)
	if len(image.Names) == 0 {
		c.remove = []string{image.ID}
	}
	for _, r := range pulls {
		// A tag that has moved on is needed for the newer image only.
		if slices.ContainsFunc(image.Names, func(name string) bool { return sameName(r.Ref, name) }) {
			c.refs = append(c.refs, r.Ref)
		}
		c.onlyIfDiskLow = c.onlyIfDiskLow || !r.isStored()
		if wallclock.Past(r.Used, now).After(c.used) { // at worst, a clock that is behind costs another pull
			c.used = r.Used
		}
	}
	return c
}

// sameName reports whether the engine stores the image of a spec under a name.
func sameName(ref, name string) bool {
	a, errA := reference.ParseDockerRef(engineclient.ImageName(ref))
	b, errB := reference.ParseDockerRef(engineclient.ImageName(name))
	return errA == nil && errB == nil && a.String() == b.String()
}

// lowOnSpace reports whether a file system has too little free space.
func lowOnSpace(used, free uint64) bool { return free < min((used+free)/100*lowPercent, lowBytes) }
