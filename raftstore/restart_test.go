package raftstore

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miniswarm/miniswarm/raftstore/internal/storetest"
	"github.com/miniswarm/miniswarm/raftstore/transporttest"
)

// deposeWithEntries isolates the leader, makes it write entries that the others do not get, and waits until the others
// have another leader. It returns the former leader and the index at which its log ended.
func (g *group) deposeWithEntries(entries int) (old *member, last uint64) {
	g.t.Helper()
	old = g.leader()
	g.isolate(old)
	for i := range entries {
		go func() { _ = old.put(fmt.Sprint("lost", i)) }()
	}
	time.Sleep(100 * time.Millisecond)
	last, err := old.storage.LastIndex()
	if err != nil {
		g.t.Fatal(err)
	}
	time.Sleep(5 * time.Second)
	return old, last
}

// An isolated leader has entries on disk that the others did not get, and that its successor has overwritten. If a
// snapshot is in the middle of them, they must not come back after a restart, whichever key they were encrypted with.
func TestOverwrittenEntriesDoNotComeBack(t *testing.T) {
	for _, key := range [][]byte{testKey, otherKey} {
		synctest.Test(t, func(t *testing.T) {
			g := newGroup(t, 1, nil)
			g.grow(3)
			old, lost := g.deposeWithEntries(30)
			g.leader().mustPut("kept")
			g.net.Partition()
			g.settle()
			last, err := old.storage.LastIndex()
			if err != nil || last >= lost {
				t.Fatalf("the entries up to %d were not overwritten: the log ends at %d, %v", lost, last, err)
			}
			if err := old.Rekey(t.Context(), key); err != nil { // takes a snapshot of everything
				t.Fatal(err)
			}
			old.kill()
			cfg := old.cfg
			cfg.Dir, cfg.Bootstrap, cfg.Transport, cfg.Key = old.dir, false, transporttest.Alone(), key
			s, err := Open(cfg)
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close()
			if now, err := s.storage.LastIndex(); err != nil || now != last || s.snapshotIndex() != last {
				t.Errorf("the log ended at %d, and at %d after a restart (snapshot at %d, %v)", last, now,
					s.snapshotIndex(), err)
			}
		})
	}
}

// The log of a member conflicts with the leader's up to an index after the snapshot that the leader sends.
func TestASnapshotReplacesAConflictingLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1, func(c *Config) { c.SnapshotEvery, c.KeepEntries = 10, 2 })
		g.grow(3)
		old, lost := g.deposeWithEntries(60)
		for i := range 25 {
			g.leader().mustPut(fmt.Sprint("kept", i))
		}
		g.net.Partition()
		g.settle()
		last, err := old.storage.LastIndex()
		if err != nil || last >= lost {
			t.Fatalf("the entries up to %d were not overwritten: the log ends at %d, %v", lost, last, err)
		}
		old.kill()
		cfg := old.cfg
		cfg.Dir, cfg.Bootstrap, cfg.Transport = old.dir, false, transporttest.Alone()
		s, err := Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		if now, err := s.storage.LastIndex(); err != nil || now != last {
			t.Errorf("the log ended at %d, and at %d after a restart (snapshot at %d, %v)", last, now,
				s.snapshotIndex(), err)
		}
	})
}

// A manager whose disk was restored from an older copy lacks entries that it has acknowledged.
func TestAnOlderCopyOfTheDiskIsDetected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1, nil)
		g.grow(3)
		m := g.follower()
		g.leader().mustPut("a")
		g.settle()
		m.kill()
		old := storetest.Dir(t)
		if err := os.CopyFS(old, os.DirFS(m.dir)); err != nil {
			t.Fatal(err)
		}
		m = m.restart()
		for i := range 20 {
			g.leader().mustPut(fmt.Sprint("b", i))
		}
		g.settle()
		m.kill()
		m.dir = old
		m = m.restart()
		err := m.waitEnded()
		if !errors.Is(err, ErrOutdatedLog) || !strings.Contains(err.Error(), old) {
			t.Errorf("the member ended with %v, want ErrOutdatedLog with the directory", err)
		}
		g.leader().mustPut("c")
	})
}
