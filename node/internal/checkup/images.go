package checkup

import (
	"slices"
	"strings"
	"time"

	"github.com/docker/go-units"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/image/storedimages"
)

// Managers store pushed images in place of a registry, and each should have a copy of all. An image's Holders are the
// managers that have one. This check of 'miniswarm doctor' reports a warning as Bad, a failure as Broken.

const (
	imagesCheck = "images"
	// maxImages is how many images a finding names.
	maxImages = 5
)

// Images finds the stored images that some or all managers lack, and those that nothing uses. It says nothing about a
// cluster that keeps none.
func Images(snap *cluster.Snapshot, now time.Time) (found []problems.Finding) {
	list := storedimages.List(snap)
	var lost, few []string
	reportLost := problems.Warn
	for _, img := range list {
		switch title := storedimages.Title(snap.Image(img.ID)); {
		case len(img.Holders) == 0:
			if lost = append(lost, title); len(img.Services) > 0 {
				reportLost = problems.Fail
			}
		case len(img.Holders) < img.Managers:
			few = append(few, title)
		}
	}
	if len(lost) > 0 {
		found = append(found, reportLost(imagesCheck,
			"Push each again with 'miniswarm image push', or deploy its stack again from the project's directory.",
			"no manager has a complete copy of %s; only nodes that have run it can start it", someImages(lost)))
	}
	if len(few) > 0 {
		found = append(found, problems.Warn(imagesCheck,
			"Managers fetch missing images automatically. If this persists, "+
				"check that all of them are running and have free disk space.",
			"not every manager has a copy of %s", someImages(few)))
	}
	if len(list) > 0 && len(found) == 0 {
		found = append(found, problems.Pass(imagesCheck, "every manager has %s (%s)",
			humanize.Count(len(list), "image"), units.BytesSize(float64(storedimages.Size(snap)))))
	}
	if unused := storedimages.Unused(snap, now); len(unused) > 0 {
		found = append(found, problems.Note(imagesCheck,
			"nothing uses %s; 'miniswarm image rm' frees disk space on the managers", someImages(unused)))
	}
	return found
}

func someImages(titles []string) string {
	titles = slices.Compact(slices.Sorted(slices.Values(titles))) // several images can have one title
	if len(titles) <= maxImages {
		return "image " + strings.Join(titles, ", ")
	}
	return "image " + strings.Join(titles[:maxImages], ", ") + " and " + humanize.Count(len(titles)-maxImages, "other")
}
