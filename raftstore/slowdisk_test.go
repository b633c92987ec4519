package raftstore

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
)

// syncTime is the range of times that a sync takes.
type syncTime struct{ least, most time.Duration }

// slowDisks delays the syncs of a group's members.
type slowDisks struct {
	mu    sync.Mutex
	rand  *rand.Rand
	times map[string]syncTime // by node
}

// newSlowGroup returns three members whose disks are still fast.
func newSlowGroup(t *testing.T, seed uint64) (*group, *slowDisks) {
	d := &slowDisks{rand: rand.New(rand.NewPCG(seed, 0))}
	g := newGroup(t, seed, func(c *Config) {
		var before uint32 // belongs to the appender
		c.Hooks.At = func(p Point) error {
			if p == Append {
				before = logChecksum(c.Dir)
			} else if p == Appended && logChecksum(c.Dir) != before { // what needs no sync stays in a buffer
				time.Sleep(d.next(c.NodeID))
			}
			return nil
		}
	})
	g.grow(3)
	return g, d
}

func logChecksum(dir string) (sum uint32) {
	segments, _ := filepath.Glob(filepath.Join(dir, "wal", "*.wal"))
	for _, name := range segments {
		data, _ := os.ReadFile(name)
		sum = crc32.Update(sum, crc32.IEEETable, data)
	}
	return sum
}

func (d *slowDisks) next(node string) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	s := d.times[node]
	return s.least + time.Duration(d.rand.Int64N(int64(s.most-s.least)+1))
}

// set sets the times of n1, which leads, n2 and n3.
func (d *slowDisks) set(n1, n2, n3 syncTime) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.times = map[string]syncTime{"n1": n1, "n2": n2, "n3": n3}
}

func forSeeds(t *testing.T, name string, test func(t *testing.T, seed uint64)) {
	t.Run(name, func(t *testing.T) {
		for _, seed := range testseed.Range(t, 3) {
			synctest.Test(t, func(t *testing.T) { test(t, seed) })
		}
	})
}

func TestSlowDisksFailNoWriteAndCostNoLeader(t *testing.T) {
	var fast syncTime
	slow, uneven := syncTime{time.Second, 2 * time.Second}, syncTime{time.Second / 2, 4 * time.Second}
	stalls, stallsLong := syncTime{8 * time.Second, 8 * time.Second}, syncTime{40 * time.Second, 45 * time.Second}
	for name, c := range map[string]struct {
		leader, followers syncTime
		once              bool
	}{
		"1 to 2 s":          {slow, slow, false},
		"0.5 to 4 s":        {uneven, uneven, false},
		"8 s on the leader": {stalls, fast, false},
		"40 s on all":       {stallsLong, stallsLong, true},
	} {
		forSeeds(t, name, func(t *testing.T, seed uint64) {
			g, disks := newSlowGroup(t, seed)
			leader := g.leader()
			before := leader.Leadership()
			disks.set(c.leader, c.followers, c.followers)
			var writers sync.WaitGroup
			for i := range 40 {
				writers.Go(func() {
					if _, err := leader.Propose(t.Context(), createConfig(fmt.Sprint("c", i), 100)); err != nil {
						t.Errorf("write %d: %v", i, err)
					}
				})
				time.Sleep(3 * time.Second)
				if c.once {
					disks.set(fast, fast, fast)
				}
			}
			writers.Wait()
			if now := leader.Leadership(); now != before {
				t.Errorf("leadership was %+v and is %+v", before, now)
			}
		})
	}
}

func TestAnElectionEndsOnSlowDisks(t *testing.T) {
	var fast syncTime
	slow, slower := syncTime{time.Second, 2 * time.Second}, syncTime{2 * time.Second, 2500 * time.Millisecond}
	steady := syncTime{2500 * time.Millisecond, 2500 * time.Millisecond}
	for name, c := range map[string]struct {
		n2, n3 syncTime
		limit  time.Duration // until the new leader has stored its first entry
	}{
		"fast":          {fast, fast, 3 * time.Second},
		"1 to 2 s":      {slow, slow, 30 * time.Second},
		"2 to 2.5 s":    {slower, slower, 30 * time.Second},
		"2.5 s":         {steady, steady, 30 * time.Second},
		"only one slow": {fast, steady, 30 * time.Second},
	} {
		for how, isNoticed := range map[string]bool{"machine dies": false, "process exits": true} {
			forSeeds(t, name+"/"+how, func(t *testing.T, seed uint64) {
				g, disks := newSlowGroup(t, seed)
				old := g.leader()
				disks.set(fast, c.n2, c.n3)
				old.mustPut("a")
				old.kill()
				killed := time.Now()
				if isNoticed {
					for _, m := range g.members {
						m.Gone(old.self)
					}
				}
				leader := g.leader()
				if took := time.Since(killed); took > c.limit {
					t.Errorf("no leader for %v, want at most %v", took, c.limit)
				}
				if !leader.Electing() {
					t.Error("requests would not have waited for this leader")
				}
				leader.mustPut("b")
			})
		}
	}
}

// Managers that wait for a majority do not lengthen their timeouts, and neither does a slow election that has ended.
func TestElectionsAreQuickAgainOnFastDisks(t *testing.T) {
	forSeeds(t, "seeds", func(t *testing.T, seed uint64) {
		g, disks := newSlowGroup(t, seed)
		var fast syncTime
		slow := syncTime{2500 * time.Millisecond, 2500 * time.Millisecond}
		disks.set(fast, fast, slow)
		g.leader().kill()
		g.leader()
		disks.set(fast, fast, fast)
		g.settle()
		g.isolate(g.leader())
		time.Sleep(time.Minute)
		for _, m := range g.members {
			if m.Electing() {
				t.Errorf("%s expects a leader without a majority", m.cfg.NodeID)
			}
		}
		g.net.Partition()
		healed := time.Now()
		g.leader()
		if took := time.Since(healed); took > 3*time.Second {
			t.Errorf("no leader for %v after the majority has returned", took)
		}
	})
}

func TestOnlyElectionsSinceTheLastLeaderCount(t *testing.T) {
	l := &loop{s: &Store{}}
	for _, step := range []struct {
		role role
		want int
	}{{role{term: 1}, 1}, {role{term: 2}, 2}, {role{term: 2, leader: 7}, 0}, {role{term: 2}, 0}, {role{term: 3}, 1}} {
		was := l.role
		l.role = step.role
		if l.countElections(was); l.elections != step.want {
			t.Errorf("as %+v, %d elections count, want %d", step.role, l.elections, step.want)
		}
	}
}
