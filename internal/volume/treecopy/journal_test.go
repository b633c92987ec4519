package treecopy

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"sync/atomic"
	"testing"

	"github.com/miniswarm/miniswarm/internal/testkit/need"
	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
)

var errCrash = errors.New("crash")

// crashAt returns a context that ends at its nth question. The code cleans nothing up on the way out, as in a crash.
func crashAt(t *testing.T, n int) hookedContext {
	var asked atomic.Int64
	return hookedContext{t.Context(), func() error {
		if asked.Add(1) >= int64(n) {
			return errCrash
		}
		return nil
	}}
}

// renewal is a complete copy, and the passes that lead from it to a newer one.
type renewal struct {
	old      string
	passes   [][]byte
	was, now map[string]string
}

func newRenewal(t *testing.T, dir string, seed uint64) renewal {
	r, from, old := seeded(seed), subdir(t, dir), subdir(t, dir)
	mutate(r, from, 30)
	s := begin(t, from, NewTarget(old, dir))
	s.pass()
	n := renewal{old: old, was: listing(t, old)}
	for i := range 3 {
		mutate(r, from, 10)
		must(t, os.WriteFile(from+"/grown", noise(seeded(0), (600+i)<<10), 0o600))
		n.passes = append(n.passes, s.send())
	}
	n.now = listing(t, from)
	return n
}

// target returns a journaled target that holds the old copy.
func (n renewal) target(t *testing.T, parent, scratch string) *Target {
	to := subdir(t, parent)
	s := begin(t, n.old, NewTarget(to, scratch))
	s.pass()
	s.close()
	return begin(t, n.old, NewJournaledTarget(to, scratch, to+".journal")).target
}

func (n renewal) renew(ctx hookedContext, target *Target) error {
	defer target.Close()
	for _, pass := range n.passes {
		if _, err := target.Receive(ctx, bytes.NewReader(pass), nil); err != nil {
			return err
		}
	}
	return target.Commit(ctx)
}

// outcome recovers, and reports whether the target has the new copy and not the old one.
func (n renewal) outcome(t *testing.T, target *Target) (renewed bool) {
	t.Helper()
	must(t, Recover(t.Context(), target.tree.dir, target.tree.scratch, target.journal.dir))
	if _, err := os.Stat(target.journal.dir); !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("the journal remains: %v", err)
	}
	got := listing(t, target.tree.dir)
	if !maps.Equal(got, n.was) && !maps.Equal(got, n.now) {
		t.Fatalf("the copy is neither the old nor the new one:\n%v", got)
	}
	must(t, os.RemoveAll(target.tree.dir))
	return maps.Equal(got, n.now)
}

func TestCrashAtEveryStepLeavesAWholeCopy(t *testing.T) {
	need.Time(t)
	fast := tmpfs(t, "")
	for _, seed := range testseed.Range(t, 3) {
		n := newRenewal(t, fast, seed)
		var old, renewed int
		for step, err := 1, errCrash; err != nil; step++ {
			target := n.target(t, fast, fast)
			if err = n.renew(crashAt(t, step), target); err != nil && !errors.Is(err, errCrash) {
				t.Fatal(err)
			}
			Recover(crashAt(t, 1+step%9), target.tree.dir, fast, target.journal.dir) // which crashes as well
			if n.outcome(t, target) {
				renewed++
			} else if old++; renewed > 0 || err == nil {
				t.Fatalf("seed %d, step %d: the old copy is back after the commit", seed, step)
			}
		}
		if old < 10 || renewed < 10 {
			t.Errorf("seed %d: %d crashes before the commit and %d after it", seed, old, renewed)
		}
	}
}

func TestFullDiskLeavesAWholeCopy(t *testing.T) {
	fast, small := tmpfs(t, ""), tmpfs(t, "size=8m")
	n := newRenewal(t, fast, testseed.First(t)+1)
	fill := func(leave int64) {
		free, err := Free(small)
		must(t, err)
		must(t, os.WriteFile(small+"/filler", make([]byte, max(free-leave, 0)), 0o600))
	}
	t.Run("from the start", func(t *testing.T) {
		for leave, failures := int64(0), 0; ; leave += 96 << 10 {
			target := n.target(t, small, fast)
			fill(leave)
			err := n.renew(crashAt(t, 1<<30), target)
			if free, _ := Free(small); err != nil && free < leave {
				t.Fatalf("the failed journal keeps %d bytes", leave-free)
			}
			if err != nil && !errors.Is(err, ErrNoSpace) || n.outcome(t, target) != (err == nil) {
				t.Fatalf("with %d bytes free: got %v, and the wrong copy", leave, err)
			}
			must(t, os.Remove(small+"/filler"))
			if err != nil {
				failures++
			} else if failures == 0 {
				t.Fatal("the disk was never full")
			} else {
				return
			}
		}
	})
	t.Run("at every step", func(t *testing.T) {
		for step, steps := 1, 1; step <= steps; step += 3 {
			target := n.target(t, small, fast)
			steps = 0
			err := n.renew(hookedContext{t.Context(), func() error {
				if steps++; steps == step {
					os.WriteFile(small+"/filler", make([]byte, 8<<20), 0o600)
				}
				return nil
			}}, target)
			os.Remove(small + "/filler")
			if renewed := n.outcome(t, target); err == nil && !renewed || err != nil && !errors.Is(err, ErrNoSpace) {
				t.Fatalf("step %d: got %v, renewed %v", step, err, renewed)
			}
			if err != nil {
				steps = step + 3
			}
		}
	})
}

func TestOnlyAnUnbrokenSessionIsCommitted(t *testing.T) {
	fast := tmpfs(t, "")
	n := newRenewal(t, fast, testseed.First(t)+1)
	for i, interrupt := range []func(*Target) *Target{
		func(target *Target) *Target {
			target.Receive(t.Context(), bytes.NewReader(n.passes[1][:50]), nil)
			return target
		},
		func(target *Target) *Target { return NewJournaledTarget(target.tree.dir, fast, target.journal.dir) },
	} {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			target := n.target(t, fast, fast)
			_, err := target.Receive(t.Context(), bytes.NewReader(n.passes[0]), nil)
			must(t, err)
			if err := interrupt(target).Commit(t.Context()); !errors.Is(err, ErrOutOfStep) || n.outcome(t, target) {
				t.Errorf("got %v", err)
			}
		})
	}
}
