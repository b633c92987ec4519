package volumehost

import (
	"cmp"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/docker/docker/api/types/container"
	volumetypes "github.com/docker/docker/api/types/volume"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/stack/replicastore"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/treecopy"
)

// This file counts how long the volumes that may expire have been unused. The leader decides which to delete.

const (
	// unusedFile is beside a volume's files, and has its [idleTime].
	unusedFile = "miniswarm-unused"
	// A restart of the daemon loses up to idleSaveInterval of a count.
	idleSaveInterval = time.Hour
	// maxReadingSpan limits how long one reading of the disk counts. The leader may not have asked for hours.
	maxReadingSpan = 5 * time.Minute
)

// idleTime is the count of one volume, which had these Files when it began.
type idleTime struct {
	replicadata.Unused
	Files treecopy.Fingerprint

	counted, saved time.Time
}

// idleTimes has the counts by the volumes' homes. They continue in memory if the disk is full.
type idleTimes struct {
	mu     sync.Mutex
	byHome map[string]*idleTime
}

func (c *conversation) listExpiring() (e replicadata.Expiring, err error) {
	c.idle.mu.Lock()
	defer c.idle.mu.Unlock()
	maps.DeleteFunc(c.idle.byHome, func(home string, _ *idleTime) bool { return !replicastore.MayExpire(home) })
	marks, _ := fs.Glob(os.DirFS(c.disk.volumes), "*/"+replicastore.ExpiresFile) // the pattern is valid
	if len(marks) == 0 {
		return e, nil
	}
	containers, err := c.engine.AllContainers(c.ctx)
	if err != nil {
		return e, err
	}
	e = c.measureDisk()
	used := append(mountedVolumes(containers), c.req.Volumes...)
	for _, mark := range marks {
		name := filepath.Dir(mark)
		switch home := filepath.Join(c.disk.volumes, name); {
		case slices.Contains(c.req.Adopted, name):
			err = replicastore.KeepForever(home)
		case slices.Contains(used, name), replicastore.IsHidden(volumetypes.Volume{Name: name, Mountpoint: home + "/_data"}):
			err = c.idle.reset(home)
		default:
			e.Volumes = append(e.Volumes, c.count(home, e.IsNearlyFull()))
		}
		if err := cmp.Or(err, c.ctx.Err()); err != nil {
			return e, err
		}
	}
	slices.SortStableFunc(e.Volumes, func(a, b replicadata.Unused) int { return cmp.Compare(b.For, a.For) })
	e.Volumes = e.Volumes[:min(len(e.Volumes), cluster.MaxNodeVolumes)] // the size of a response is limited
	return e, nil
}

// measureDisk returns the facts about the disk, without volumes. Our temporary copies count as free space, because they
// give it back by themselves.
func (c *conversation) measureDisk() (e replicadata.Expiring) {
	before, err := c.Space(c.disk.volumes)
	if err != nil || before.Total == 0 {
		return e
	}
	e.Free, e.Reserve, e.Needed = int64(before.Free), int64(usage.DiskReserve(float64(before.Total))), c.SpaceNeeded()
	if !e.IsNearlyFull() && len(e.Needed) == 0 {
		return e
	}
	var inCopies int64
	for _, dir := range c.disk.temporaryCopies() {
		if device(dir) == device(c.disk.volumes) {
			size, _ := treecopy.Measure(c.ctx, dir) // it may be deleted meanwhile
			inCopies += size.Disk
		}
	}
	after, _ := c.Space(c.disk.volumes) // this has what was deleted before it was measured
	e.Free = max(e.Free, int64(after.Free)) + inCopies
	return e
}

// temporaryCopies returns the directories of exports, backups, transfers and start-first updates. Some may not exist.
func (d disk) temporaryCopies() []string {
	dirs := replicastore.TemporaryCopies(d.volumes)
	names, _ := d.names()
	for _, name := range names {
		p := d.place(name)
		dirs = append(dirs, p.dir(incoming), p.path(journalDir))
		exports, _ := fs.Glob(os.DirFS(string(p)), exportPrefix+"*") // the pattern is valid
		for _, export := range exports {
			dirs = append(dirs, p.path(export))
		}
	}
	return dirs
}

// mountedVolumes leaves out the exited containers of tasks, which are only kept for their logs.
func mountedVolumes(containers []container.Summary) (names []string) {
	for _, c := range containers {
		hasEnded := c.State == container.StateExited || c.State == container.StateCreated
		if hasEnded && c.Labels[engineclient.LabelTaskID] != "" {
			continue
		}
		for _, m := range c.Mounts {
			names = append(names, m.Name)
		}
	}
	return names
}

// count adds the time since the last call, by the monotonic clock.
func (c *conversation) count(home string, isDiskNearlyFull bool) replicadata.Unused {
	t := c.idle.byHome[home]
	if t == nil {
		t = &idleTime{counted: time.Now()}
		_, _ = place(home).read(unusedFile, t) // or else the count begins again
		c.idle.byHome[home] = t
	}
	if dir := filepath.Join(home, "_data"); t.Files == "" {
		size, _ := treecopy.Measure(c.ctx, dir) // the fingerprint meets the same error
		t.Unused = replicadata.Unused{Name: filepath.Base(home), Size: size.Disk}
		t.Files = treecopy.FingerprintOf(c.ctx, dir)
	}
	elapsed := time.Since(t.counted)
	t.For, t.counted = t.For+elapsed, time.Now()
	if isDiskNearlyFull {
		t.OnFullDisk += min(elapsed, maxReadingSpan)
	} else {
		t.OnFullDisk = 0
	}
	if time.Since(t.saved) >= idleSaveInterval && place(home).write(unusedFile, t) == nil {
		t.saved = time.Now()
	}
	return t.Unused
}

func (ts *idleTimes) reset(home string) error {
	delete(ts.byHome, home)
	return place(home).remove(unusedFile)
}

// checkStillUnused refuses to let a volume expire that was written to during its count, which then begins again.
func (c *conversation) checkStillUnused(v volume) error {
	c.idle.mu.Lock()
	defer c.idle.mu.Unlock()
	home := filepath.Join(c.disk.volumes, v.name)
	t := cmp.Or(c.idle.byHome[home], &idleTime{})
	if !treecopy.Changed(t.Files, treecopy.FingerprintOf(c.ctx, v.dir)) && replicastore.MayExpire(home) {
		return nil
	}
	return cmp.Or[error](c.idle.reset(home), volumecopy.Refuse(volumecopy.InUse, "volume %s was used", v.name))
}
