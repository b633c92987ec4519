package fullbackup

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/internal/backup/archive"
	"github.com/miniswarm/miniswarm/internal/backup/contents"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/manager/backup"
)

// Result describes a backup that was made or checked.
type Result struct {
	// Manifest describes the state. It is nil after a check without the key.
	Manifest *backup.Manifest
	// Taken is the moment of the state, by the manager's clock. All other data is newer.
	Taken time.Time
	// Where names the destination of a new backup, and Bytes is its size.
	Where      string
	Bytes      int64
	ImageBytes int64
	// Volumes are those that the backup has. LeftOut is not meant to be in it; Missing is, and makes it incomplete.
	Volumes          []archive.Volume
	LeftOut, Missing []archive.Omission
	// Inconsistent has the groups of volumes that should be from the same point in time, but are not. VolumeTimes has
	// the time of each volume's data, by [archive.Volume.Dir].
	Inconsistent []archive.Omission
	VolumeTimes  map[string]time.Time
	// Excludes says that [Options.Excluded] has left a volume out of a new backup.
	Excludes bool
}

// Err says why a backup is incomplete or inconsistent, and is nil otherwise.
func (r Result) Err() error {
	return errors.Join(listError("the backup is incomplete; it lacks", r.Missing),
		listError("the backup is inconsistent; a database may not start from these volumes", r.Inconsistent))
}

func listError(heading string, all []archive.Omission) error {
	if len(all) == 0 {
		return nil
	}
	return errors.New(heading + ":\n" + strings.TrimSuffix(lines("  ", all), "\n"))
}

// Summarize is a short [Result.Describe]. It names no saved volume or registry image, and gives each reason once.
func (r Result) Summarize() string {
	short := Result{ImageBytes: r.ImageBytes}
	byReason := map[string][]string{}
	for _, o := range r.LeftOut {
		if o.Why == contents.WhyRegistry {
			o = archive.Omission{What: "images from registries", Why: "nodes pull them again"}
		}
		byReason[o.Why] = append(byReason[o.Why], o.What)
	}
	for _, why := range slices.Sorted(maps.Keys(byReason)) {
		what := humanize.FirstFew(slices.Compact(byReason[why]), 3)
		short.LeftOut = append(short.LeftOut, archive.Omission{What: what, Why: why})
	}
	return fmt.Sprintf("  Volumes   %d; 'miniswarm backup --check' has the details\n%s", len(r.Volumes), short.Describe())
}

// Describe returns lines about the backup's data.
func (r Result) Describe() string {
	var text strings.Builder
	if r.ImageBytes > 0 {
		fmt.Fprintf(&text, "  Images    %s of stored images and files\n", humanize.Bytes(r.ImageBytes))
	}
	for _, v := range r.Volumes {
		fmt.Fprintf(&text, "  Volume    %s (%s)", screen.Plain(v.Title()), humanize.Bytes(v.Size))
		if taken, ok := r.VolumeTimes[v.Dir]; ok {
			text.WriteString(", as of " + taken.Local().Format(time.RFC3339))
		}
		text.WriteString("\n")
	}
	text.WriteString(lines("  Left out  ", r.LeftOut))
	return text.String()
}

func lines(prefix string, all []archive.Omission) string {
	var text strings.Builder
	for _, o := range all {
		text.WriteString(prefix + screen.Plain(o.String()) + "\n")
	}
	return text.String()
}
