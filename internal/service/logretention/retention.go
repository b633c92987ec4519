package logretention

import (
	"cmp"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/diskspace"
)

// This file decides which retained logs are deleted when they exceed the age or size limit.

const (
	// loopPause is how long a replica must not crash before its next crash counts as a first one.
	loopPause = time.Hour
	// Logs leave a tenth of the disk free, or maxReserve if that is less. They also leave reservedInodes.
	maxReserve, reservedInodes = 5 << 30, 1000
	blockSize                  = 4096
)

// class ranks a log for deletion: its task did not crash, crashed first in a crash loop, or crashed again. It is part
// of a file's name.
type class string

const (
	ordinary   class = "ordinary"
	firstCrash class = "first"
	laterCrash class = "repeated"
)

// file is one file with chunks.
type file struct {
	name, service string
	class         class
	size          int64     // in whole blocks
	newest        time.Time // of its lines
}

// allowedSize returns how many bytes the files may take on a disk that has them already.
func allowedSize(size int64, files []file, disk diskspace.Space) int64 {
	if disk.Inodes > 0 && disk.FreeInodes < reservedInodes {
		return 0
	}
	available := int64(disk.Free) - int64(min(disk.Total/10, maxReserve))
	for _, f := range files {
		available += f.size
	}
	return max(0, min(size, available))
}

// surplus returns the files that must go: those of removed services, those that are too old, and as many others as
// exceed limits.Size. Repeated crashes go first, so that a loop pushes out nothing else. Then the service that takes
// the most loses its oldest logs, and its first crashes last.
func surplus(files []file, limits protocol.LogKeeping, now time.Time) (gone []file) {
	type group struct {
		files []file
		size  int64
	}
	var total int64
	repeats, others := map[string]*group{}, map[string]*group{}
	for _, f := range slices.SortedFunc(slices.Values(files), sortForRemoval) {
		if !limits.Keeps(f.service) || now.Sub(f.newest) > limits.Age {
			gone = append(gone, f)
			continue
		}
		groups := others
		if f.class == laterCrash {
			groups = repeats
		}
		g := cmp.Or(groups[f.service], &group{})
		g.files, g.size = append(g.files, f), g.size+f.size
		groups[f.service], total = g, total+f.size
	}
	for _, groups := range []map[string]*group{repeats, others} {
		for total > limits.Size {
			largest := &group{}
			for _, service := range limits.Services {
				if g := groups[service]; g != nil && g.size > largest.size {
					largest = g
				}
			}
			if largest.size == 0 {
				break
			}
			f := largest.files[0]
			largest.files, largest.size = largest.files[1:], largest.size-f.size
			gone, total = append(gone, f), total-f.size
		}
	}
	return gone
}

// sortForRemoval sorts the files of a service in the order in which they go.
func sortForRemoval(a, b file) int {
	switch {
	case (a.class == firstCrash) == (b.class == firstCrash):
		return cmp.Or(a.newest.Compare(b.newest), cmp.Compare(a.name, b.name))
	case a.class == firstCrash:
		return 1
	}
	return -1
}

// loops has the crash loops that may still go on.
type loops map[loopKey]loop

type loopKey struct {
	service, release string
	slot             int
}

type loop struct{ began, last time.Time }

// classOf returns the class of a task's log, and remembers a crash. Tasks may be removed in any order.
func (all loops) classOf(t Task) class {
	if !t.Crashed {
		return ordinary
	}
	for key, l := range all {
		if key.service == t.ServiceID && key.slot == t.Slot && t.Ended.Sub(l.last) > loopPause {
			delete(all, key)
		}
	}
	key := loopKey{t.ServiceID, t.Release, t.Slot}
	l, known := all[key]
	if !known || t.Ended.Before(l.began) {
		l.began = t.Ended
	}
	if t.Ended.After(l.last) {
		l.last = t.Ended
	}
	if all[key] = l; t.Ended.Equal(l.began) {
		return firstCrash
	}
	return laterCrash
}
