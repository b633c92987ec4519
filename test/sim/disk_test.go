package sim

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/fileutil"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"

	"github.com/miniswarm/miniswarm/raftstore"
)

// disk is the disk of a machine under the store: real files with the faults of real disks. When a store is killed, its
// files are copied, possibly without the last write. The next store uses the copy.
type disk struct {
	h        *host
	dir      string // changes only while no store runs
	powerOff atomic.Bool

	mu         sync.Mutex // guards all below
	rand       *rand.Rand
	syncDelay  time.Duration // maximum delay of a sync
	writesFail bool          // writes fail
	syncFails  bool          // the next sync fails
	// crashAt kills the daemon when the store reaches this point for the countdown-th time.
	crashAt   raftstore.Point
	countdown int
	// tornWrite keeps only a part of the sectors of the current write when the daemon is killed.
	tornWrite   bool
	beforeWrite position
	// synced is the end of the log that is really on disk, as of syncedAt, when falseSync is set.
	synced   position
	syncedAt time.Time
	copies   int
}

// position is the end of the log.
type position struct {
	segment string
	offset  int64
}

func (d *disk) set(change func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	change()
}

// hook is called by the store at each of its points.
func (d *disk) hook(p raftstore.Point) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if p == raftstore.Append && d.h.w.bugs.falseSync &&
		(d.synced == position{} || time.Since(d.syncedAt) > falseSyncTime) {
		d.synced, d.syncedAt = logEnd(d.dir), time.Now()
	}
	if p == raftstore.Append && d.crashAt == raftstore.Appended && d.countdown == 1 && d.tornWrite {
		d.beforeWrite = logEnd(d.dir)
	}
	if d.crashAt == p {
		if d.countdown--; d.countdown <= 0 {
			d.crashAt = ""
			d.h.w.trace("%s: dies at %q", d.h, p)
			return raftstore.ErrCrash
		}
	}
	switch {
	case p == raftstore.Append && d.writesFail:
		return syscall.ENOSPC
	case p == raftstore.Appended && d.syncFails:
		d.syncFails = false
		return syscall.EIO
	case p == raftstore.Append && d.syncDelay > 0:
		nap := time.Duration(d.rand.Int64N(int64(d.syncDelay)))
		d.mu.Unlock()
		time.Sleep(nap)
		d.mu.Lock()
	}
	return nil
}

// hasStore reports whether the disk has a store.
func (d *disk) hasStore() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return raftstore.Exists(d.dir)
}

// falseSyncTime is how long falseSync keeps data out of the disk.
const falseSyncTime = 3 * time.Second

// keepAfterCrash copies the files of a killed store for the next one.
func (d *disk) keepAfterCrash() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.copies++
	next := filepath.Join(d.h.w.dir, fmt.Sprintf("%s-store-%d", d.h, d.copies))
	if err := os.CopyFS(next, os.DirFS(d.dir)); err != nil {
		d.h.w.violation("%s: copy the disk: %v", d.h, err)
		return
	}
	end := logEnd(next)
	switch from := d.beforeWrite; {
	case d.h.w.bugs.falseSync && d.synced != position{}:
		d.truncate(next, d.synced)
	case d.tornWrite && from.segment == end.segment && end.offset > from.offset:
		at := from.offset + d.rand.Int64N(end.offset-from.offset)
		if at = at / 512 * 512; at > from.offset { // sectors are written completely or not at all
			d.h.w.trace("%s: the last write ends at byte %d of %d to %d", d.h, at, from.offset, end.offset)
			d.truncate(next, position{end.segment, at})
		}
	}
	d.tornWrite, d.beforeWrite, d.synced, d.crashAt = false, position{}, position{}, ""
	old := d.dir
	d.dir = next
	if err := os.RemoveAll(old); err != nil {
		d.h.w.violation("%s: %v", d.h, err)
	}
}

// truncate removes everything after a position from the log in dir.
func (d *disk) truncate(dir string, from position) {
	for _, name := range segments(dir) {
		path := filepath.Join(dir, "wal", name)
		var err error
		switch {
		case name > from.segment:
			err = os.Remove(path)
		case name == from.segment:
			var b []byte
			if b, err = os.ReadFile(path); err == nil {
				clear(b[from.offset:])
				err = os.WriteFile(path, b, 0o600)
			}
		}
		if err != nil {
			d.h.w.violation("%s: lose what was not synced: %v", d.h, err)
		}
	}
}

func segments(dir string) []string {
	all, _ := filepath.Glob(filepath.Join(dir, "wal", "*.wal"))
	for i := range all {
		all[i] = filepath.Base(all[i])
	}
	slices.Sort(all)
	return all
}

// logEnd returns the end of the last complete record of the log in dir.
func logEnd(dir string) position {
	all := segments(dir)
	if len(all) == 0 {
		return position{}
	}
	last := all[len(all)-1]
	f, err := os.Open(filepath.Join(dir, "wal", last))
	if err != nil {
		return position{}
	}
	defer f.Close()
	dec := wal.NewDecoder(fileutil.NewFileReader(f))
	for rec := (&walpb.Record{}); ; {
		if err := dec.Decode(rec); err != nil {
			if !errors.Is(err, io.EOF) {
				return position{}
			}
			return position{last, dec.LastOffset()}
		}
		if rec.GetType() == wal.CrcType {
			dec.UpdateCRC(rec.GetCrc())
		}
	}
}
