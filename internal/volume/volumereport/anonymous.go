package volumereport

import (
	"context"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/docker/docker/api/types/container"
)

// This file finds the data that running tasks have written outside named volumes, so that commands can warn before it
// is lost.

// Unnamed is an anonymous volume or a writable uploaded file in which a running task has data.
type Unnamed struct{ TaskID, Target string }

// findAnonymous returns the [Unnamed] data that it finds within the measureLimit, and whether that has ended the
// search.
func (t *Tracker) findAnonymous(ctx context.Context) (found []Unnamed, incomplete bool, err error) {
	volumes, err := t.engine.NamedVolumes(ctx) // the list of containers lacks the directories of these volumes
	if err != nil {
		return nil, false, err
	}
	dirs := make(map[string]string)
	for _, v := range volumes {
		if v != nil && anonymousName.MatchString(v.Name) {
			dirs[v.Name] = v.Mountpoint
		}
	}
	containers, err := t.engine.AllContainers(ctx)
	ctx, cancel := context.WithTimeout(ctx, measureLimit)
	defer cancel()
	for _, c := range containers {
		for _, m := range c.Mounts {
			hasData := func() bool {
				if t.Written != nil {
					if written, known := t.Written(ctx, c.Labels[taskLabel], m.Destination); known {
						return written
					}
				}
				return dirs[m.Name] != "" && hasFileSince(ctx, dirs[m.Name], time.Unix(c.Created, 0))
			}
			isRunningTask := c.Labels[taskLabel] != "" && c.State == container.StateRunning
			if isRunningTask && within(ctx, t.onCall, false, hasData) {
				found = append(found, Unnamed{c.Labels[taskLabel], m.Destination})
			}
		}
	}
	return found, ctx.Err() != nil, err
}

// hasFileSince reports whether a file in a directory was written since then. The image's files keep their times.
func hasFileSince(ctx context.Context, dir string, since time.Time) (has bool) {
	_ = filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error { // files may go meanwhile
		if err == nil && entry.Type().IsRegular() {
			info, err := entry.Info()
			has = err == nil && info.Size() > 0 && !info.ModTime().Before(since)
		}
		if has {
			return fs.SkipAll
		}
		return ctx.Err()
	})
	return has
}
