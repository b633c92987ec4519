package raftstore

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// A follower that was far behind is killed when it is about to write the first entry after a snapshot. The leader
// relies on the acknowledged snapshot.
func TestASnapshotFromTheLeaderIsOnDiskBeforeItIsAcknowledged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var doomed atomic.Pointer[member]
		var from atomic.Uint64
		g := newGroup(t, 1, func(c *Config) {
			c.SnapshotEvery, c.KeepEntries = 20, 5
			node := c.NodeID
			c.Hooks.At = func(p Point) error {
				if m := doomed.Load(); m != nil && m.cfg.NodeID == node && p == Append &&
					m.Snapshot().Index() > from.Load() {
					return ErrCrash
				}
				return nil
			}
		})
		g.grow(3)
		slow := g.follower()
		others := g.isolate(slow)
		g.leader().putMany("a", 100)
		from.Store(slow.Snapshot().Index())
		doomed.Store(slow)
		g.net.Partition()
		more := 0
		g.wait("the end of the follower", func() bool {
			more++
			g.leader().mustPut(fmt.Sprint("more", more)) // the first entry after the snapshot may be one of these
			return slow.hasFailed()
		})
		if err := slow.waitEnded(); !errors.Is(err, ErrCrash) {
			t.Fatal(err)
		}
		doomed.Store(nil)
		had := slow.Snapshot().Index()
		if had < from.Load()+50 {
			t.Fatalf("the follower was killed at index %d, before it had a snapshot", had)
		}
		g.net.Partition([]uint64{slow.self}, others)
		slow = slow.restart()
		if got := slow.Snapshot().Index(); got < had {
			t.Errorf("the follower has index %d after the restart and had acknowledged %d", got, had)
		}
		g.net.Partition()
		g.settle()
	})
}
