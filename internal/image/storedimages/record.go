package storedimages

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

// This file computes the Raft record for a push to the cluster's image store. A name that moves to the new image stays
// on the old one as a former name. The newest tags of each repository are exempt from garbage collection
// (garbagecollection.go).

// maxNames bounds the record of an image that is pushed under ever new tags. Beyond it, only newest tags stay.
const maxNames = 100

// Record returns the transaction that stores a pushed image, and moves the names to it. The names are from [Name]. The
// notes say which names are no longer kept because of it.
func Record(snap *cluster.Snapshot, pushed cluster.Image, names []string, now time.Time) (*cluster.Txn, []string) {
	txn := &cluster.Txn{Time: now, Guards: []cluster.Guard{{Kind: cluster.KindImage, Index: snap.Index()}}}
	named := func(n cluster.ImageName) bool { return slices.Contains(names, n.Name) }
	pushed.Pushed, pushed.Names = now, nil
	if old := snap.Image(pushed.ID); old != nil {
		pushed.RegistryDigests = slices.Concat(pushed.RegistryDigests, old.RegistryDigests)
	}
	digests := slices.Compact(slices.Sorted(slices.Values(pushed.RegistryDigests)))
	if pushed.RegistryDigests = nil; snap.CheckFeature(cluster.FeatureRegistryDigests) == nil {
		pushed.RegistryDigests = digests[:min(len(digests), maxNames)]
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		pushed.Names = append(pushed.Names, cluster.ImageName{Name: name, Pushed: now})
	}
	before, after := slices.Collect(snap.Images()), []*cluster.Image{&pushed}
	for _, img := range before {
		if img.ID == pushed.ID {
			continue
		}
		if slices.ContainsFunc(img.Names, func(n cluster.ImageName) bool { return named(n) && !n.Former }) {
			img = withFormer(img, named)
			txn.Changes = append(txn.Changes, cluster.UpdateOf(img))
		}
		after = append(after, img)
	}
	if old := snap.Image(pushed.ID); old == nil {
		txn.Changes = append(txn.Changes, cluster.CreateOf(&pushed))
	} else {
		pushed.Meta = old.Meta
		if !old.ForDeployment && slices.ContainsFunc(currentNames(old), namedAfterService) {
			pushed.ForDeployment = false // the name was pushed by hand, and stays
		}
		newest := newestTags(before)
		for _, n := range old.Names {
			if pushed.ForDeployment && namedAfterService(n.Name) && now.Sub(n.Pushed) >= grace &&
				len(Needed(snap, []string{inSpec(n.Name)})) == 0 {
				continue // its stack has gone, and another one builds the same image
			}
			if !named(n) && (len(pushed.Names) < maxNames || !n.Former && newest[n.Name]) {
				pushed.Names = append(pushed.Names, n)
			}
		}
		txn.Changes = append(txn.Changes, cluster.UpdateOf(&pushed))
	}
	return txn, displaced(before, after)
}

// withFormer returns a copy of an image for which some names no longer stand.
func withFormer(img *cluster.Image, moved func(cluster.ImageName) bool) *cluster.Image {
	next := *img
	next.Names = slices.Clone(img.Names)
	for i, n := range next.Names {
		next.Names[i].Former = n.Former || moved(n)
	}
	return &next
}

// displaced has a sentence about the tags that the push of after[0] has taken out of the newest ones.
func displaced(before, after []*cluster.Image) []string {
	was, is := newestTags(before), newestTags(after)
	var names []string
	for name := range was {
		if !is[name] && !slices.Contains(currentNames(after[0]), name) {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	return []string{fmt.Sprintf("The cluster keeps the %d newest tags of a name; it removes %s when nothing needs it.",
		retainedTags, strings.Join(names, ", "))}
}
