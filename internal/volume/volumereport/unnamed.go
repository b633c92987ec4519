package volumereport

import (
	"context"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/docker/docker/api/types/container"
)

// Unnamed is a volume without a name to which a running task has written. It is removed with the task's container.
type Unnamed struct{ TaskID, Target string }

// unnamed returns those that it finds within the measureLimit, and whether that has ended the search.
func (t *Tracker) unnamed(ctx context.Context) (found []Unnamed, incomplete bool, err error) {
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
			hasData := func() bool { return hasFileSince(ctx, dirs[m.Name], time.Unix(c.Created, 0)) }
			if c.Labels[taskLabel] != "" && c.State == container.StateRunning && dirs[m.Name] != "" &&
				within(ctx, t.onCall, false, hasData) {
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
