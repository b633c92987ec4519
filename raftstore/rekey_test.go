package raftstore

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/raftstore/internal/disk"
	"github.com/miniswarm/miniswarm/raftstore/transporttest"
)

// reopen opens the directory of a member that has ended, with these keys only. It returns the number of objects.
func reopen(t *testing.T, m *member, key []byte, older ...[]byte) (objects int, err error) {
	t.Helper()
	cfg := m.cfg
	cfg.Dir, cfg.Bootstrap, cfg.Transport, cfg.Key, cfg.OlderKeys = m.dir, false, transporttest.Alone(), key, older
	s, err := Open(cfg)
	if err != nil {
		return 0, err
	}
	defer s.Close()
	return s.Snapshot().Len(cluster.KindConfig), nil
}

// Leader and followers change their keys, without writes and during writes.
func TestTheOldKeyOpensNothingAfterRekey(t *testing.T) {
	for _, busy := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			g := newGroup(t, 1, func(c *Config) { c.SnapshotEvery, c.KeepEntries = 50, 5 })
			g.grow(3)
			for i := range 70 {
				g.leader().mustPut(fmt.Sprint("before", i))
			}
			g.settle()
			stop, writers := make(chan struct{}), make(chan struct{})
			go func() {
				defer close(writers)
				for i := 0; busy; i++ {
					select {
					case <-stop:
						return
					default:
						g.leader().mustPut(fmt.Sprint("meanwhile", i))
					}
				}
			}()
			for _, m := range g.members {
				if err := m.Rekey(t.Context(), otherKey); err != nil {
					t.Fatal(err)
				}
				// as after a crash before the old key was deleted
				if err := m.Rekey(t.Context(), otherKey); err != nil {
					t.Fatal(err)
				}
			}
			close(stop)
			<-writers
			g.leader().mustPut("after")
			g.settle()
			want := g.leader().Snapshot().Len(cluster.KindConfig)
			for _, m := range g.members {
				m.kill()
				if n, err := reopen(t, m, testKey); !errors.Is(err, disk.ErrCannotOpen) {
					t.Errorf("busy %v: the old key opens %d objects (%v)", busy, n, err)
				}
				m.cfg.Key = otherKey
				m.restart()
			}
			g.settle()
			if got := g.leader().Snapshot().Len(cluster.KindConfig); got != want {
				t.Errorf("busy %v: %d objects after the restart, want %d", busy, got, want)
			}
		})
	}
}

func TestACrashDuringRekeyLeavesBothKeysInUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1, nil)
		g.grow(1)
		m := g.leader()
		m.mustPut("before")
		work := appendWork{key: otherKey, rekeyed: make(chan rekeyResult, 1)}
		m.appends.push(work)
		if r := <-work.rekeyed; r.err != nil {
			t.Fatal(r.err)
		}
		m.mustPut("after")
		m.kill()
		for _, one := range [][]byte{testKey, otherKey} {
			if _, err := reopen(t, m, one); !errors.Is(err, disk.ErrCannotOpen) {
				t.Errorf("one key alone opens the store: %v", err)
			}
		}
		m.cfg.Key, m.cfg.OlderKeys = otherKey, [][]byte{testKey}
		m = m.restart()
		g.settle()
		if err := m.Rekey(t.Context(), otherKey); err != nil {
			t.Fatal(err)
		}
		m.kill()
		m.cfg.OlderKeys = nil
		m = m.restart()
		g.settle()
		if n := m.Snapshot().Len(cluster.KindConfig); n != 2 {
			t.Errorf("%d objects, want 2", n)
		}
	})
}

// Each call tries to write one snapshot. When the disk has space again the call succeeds.
func TestRekeyOnAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		full, tries := true, 0
		noSpace := errors.New("no space")
		g := newGroup(t, 1, func(c *Config) {
			c.Hooks.At = func(p Point) error {
				if p != SnapshotWritten || !full {
					return nil
				}
				tries++
				return noSpace
			}
		})
		g.grow(1)
		m := g.leader()
		m.mustPut("a")
		synctest.Wait()
		for n := 1; n <= 2; n++ {
			if err := m.Rekey(t.Context(), otherKey); !errors.Is(err, noSpace) {
				t.Errorf("Rekey: %v, want %v", err, noSpace)
			}
			time.Sleep(time.Second)
			if tries != n {
				t.Errorf("%d snapshots were tried for %d calls", tries, n)
			}
		}
		full = false
		if err := m.Rekey(t.Context(), otherKey); err != nil {
			t.Error(err)
		}
	})
}

func TestRekeyRefusesAShortKeyAndAStoppedStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1, nil)
		g.grow(1)
		m := g.leader()
		if err := m.Rekey(t.Context(), []byte("short")); err == nil {
			t.Error("a key of five bytes was accepted")
		}
		if err := m.stop(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if err := m.Rekey(t.Context(), otherKey); !errors.Is(err, ErrStopped) {
			t.Errorf("a stopped store: %v", err)
		}
	})
}
