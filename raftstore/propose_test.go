package raftstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/raftstore/internal/storetest"
)

func TestUpdateIsRepeatedAfterAConflict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1, nil)
		g.grow(1)
		m := g.leader()
		m.mustPut("a")
		calls := 0
		_, err := m.Update(t.Context(), func(s *cluster.Snapshot) (*cluster.Txn, error) {
			if calls++; calls == 1 {
				m.mustPut("b") // between reading and writing
			}
			c := *s.Config("a")
			return &cluster.Txn{Guards: []cluster.Guard{{Kind: cluster.KindConfig, Index: s.Index()}},
				Changes: []cluster.Change{cluster.UpdateOf(&c)}}, nil
		})
		if err != nil || calls != 2 {
			t.Errorf("%d calls, %v; want success at the second", calls, err)
		}

		calls = 0
		_, err = m.Update(t.Context(), func(*cluster.Snapshot) (*cluster.Txn, error) {
			calls++
			return &cluster.Txn{Changes: []cluster.Change{{Action: cluster.Update, Kind: cluster.KindConfig, ID: "a",
				Version: 1, Object: storetest.Config("a", 1)}}}, nil
		})
		if !errors.Is(err, cluster.ErrOutOfSequence) || calls != 1 {
			t.Errorf("%d calls, %v; want one and %v", calls, err, cluster.ErrOutOfSequence)
		}

		before := m.Status().Applied
		index, err := m.Update(t.Context(), func(s *cluster.Snapshot) (*cluster.Txn, error) { return nil, nil })
		if err != nil || index != m.Snapshot().Index() || m.Status().Applied != before {
			t.Errorf("an update without changes: index %d, %v", index, err)
		}
		own := errors.New("own")
		refuse := func(*cluster.Snapshot) (*cluster.Txn, error) { return nil, own }
		if _, err := m.Update(t.Context(), refuse); !errors.Is(err, own) {
			t.Errorf("the error of build came back as %v", err)
		}
		calls = 0
		_, err = m.Update(t.Context(), func(*cluster.Snapshot) (*cluster.Txn, error) {
			calls++
			m.mustPut(fmt.Sprint("busy", calls)) // others write without end
			return nil, own
		})
		if !errors.Is(err, own) || calls != 2 {
			t.Errorf("a refusal while others write: %d calls, %v; want two calls and the error of build", calls, err)
		}
		var refused *cluster.TxnError
		if err := m.put("a"); !errors.As(err, &refused) || !errors.Is(err, cluster.ErrExists) {
			t.Errorf("a second object with the same id: %v", err)
		}
		if _, err := m.Propose(t.Context(), createConfig("huge", MaxTxnBytes)); !errors.Is(err, ErrTooLarge) {
			t.Errorf("a transaction that is too large: %v", err)
		}
		ctx, cancel := context.WithCancelCause(t.Context())
		cancel(own)
		if _, err := m.Propose(ctx, createConfig("late", 1)); err != nil && !errors.Is(err, own) {
			t.Errorf("a cancelled write: %v", err)
		}
	})
}

// A leader that was deposed without knowing it has old data. It must not refuse a change because of them, but find out
// that it does not lead any more.
func TestADeposedLeaderDoesNotRefuseByOldData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var frozen atomic.Pointer[string]
		g := newGroup(t, 1, func(c *Config) {
			c.Hooks.At = func(p Point) error {
				for who := frozen.Load(); p == Turn && who != nil && *who == c.NodeID; who = frozen.Load() {
					time.Sleep(10 * time.Millisecond)
				}
				return nil
			}
		})
		g.grow(3)
		old := g.leader()
		old.mustPut("a")
		frozen.Store(&old.cfg.NodeID)
		g.wait("another leader", func() bool {
			return slices.ContainsFunc(g.members, func(m *member) bool { return m != old && m.Leadership().Leader })
		})
		for _, m := range g.members {
			if m != old && m.Leadership().Leader {
				m.mustPut("b")
			}
		}
		refusal := errors.New("there is no b")
		time.AfterFunc(time.Second, func() { frozen.Store(nil) })
		_, err := old.Update(t.Context(), func(s *cluster.Snapshot) (*cluster.Txn, error) {
			if s.Config("b") == nil {
				return nil, refusal
			}
			return nil, nil
		})
		var notLeader *ErrNotLeader
		if !errors.As(err, &notLeader) {
			t.Errorf("an update on a deposed leader: %v, want an ErrNotLeader", err)
		}
		g.settle()
	})
}

func TestAnIdleGroupOfOneWakesSeldom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var turns atomic.Int64
		g := newGroup(t, 1, func(c *Config) {
			c.Hooks.At = func(p Point) error {
				if p == Turn {
					turns.Add(1)
				}
				return nil
			}
		})
		g.grow(1)
		m := g.leader()
		m.mustPut("a")
		synctest.Wait()
		turns.Store(0)
		time.Sleep(10 * time.Second)
		if n := turns.Load(); n > 41 {
			t.Errorf("the loop woke %d times in ten seconds, want four times a second", n)
		}
		if _, age, known := m.Stale(); !known || age > 250*time.Millisecond {
			t.Errorf("its state is %v old (known: %v)", age, known)
		}
	})
}
