package backuplock

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
)

// world is a leader with the machines that ask it.
type world struct {
	turn Turn

	mu      sync.Mutex
	cluster *cluster.Cluster
	dead    map[string]error
	began   []string
}

func (w *world) kill(host string, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.dead[host] = err
}

func (w *world) take(_ context.Context, run api.BackupRun) (api.BackupTurnResponse, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err := w.dead[run.Host]; err != nil {
		return api.BackupTurnResponse{}, err
	}
	holder := w.turn.Take(run, time.Now())
	return api.BackupTurnResponse{
		Granted: holder.ID == run.ID, Host: holder.Host, Last: w.cluster.LastBackup, Now: time.Now(),
	}, nil
}

func (w *world) end(_ context.Context, run api.BackupRun) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err := w.dead[run.Host]; err != nil {
		return err
	}
	if run.Saved != nil {
		w.cluster = Record(w.cluster, run.Host, *run.Saved, time.Now()).Changes[0].Object.(*cluster.Cluster)
	}
	w.turn.End(run)
	return nil
}

// backUp runs the timer's command on a host. Its backup takes longer than --if-older-than.
func (w *world) backUp(ctx context.Context, host string, outcome func() error) (string, error) {
	var out strings.Builder
	r := Run{
		BackupRun: api.BackupRun{ID: host, Host: host}, IfOlderThan: time.Minute, Take: w.take, End: w.end, Messages: &out,
	}
	err := r.Do(ctx, func() (api.SavedBackup, error) {
		w.mu.Lock()
		w.began = append(w.began, host)
		w.mu.Unlock()
		err := outcome()
		time.Sleep(5 * time.Minute)
		return api.SavedBackup{Bytes: 1}, err
	})
	return out.String(), err
}

func succeed() error { return nil }

func newWorld() *world { return &world{cluster: &cluster.Cluster{}, dead: map[string]error{}} }

func TestOneOfTwoManagersMakesTheBackup(t *testing.T) {
	failure := errors.New("failure")
	for name, c := range map[string]struct {
		first    func(*world) error
		began    []string
		takenMin time.Duration // after the first has begun
		takenMax time.Duration
	}{
		"the first succeeds": {func(*world) error { return nil }, []string{"vm1"}, 0, 0},
		"the first fails": {
			func(*world) error { return failure }, []string{"vm1", "vm2"}, 5 * time.Minute, 5*time.Minute + AskEvery,
		},
		"the first dies": {
			func(w *world) error { w.kill("vm1", failure); return failure }, []string{"vm1", "vm2"}, Lease, Lease + AskEvery,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, start := newWorld(), time.Now()
				var first sync.WaitGroup
				first.Go(func() { _, _ = w.backUp(t.Context(), "vm1", func() error { return c.first(w) }) })
				synctest.Wait()
				out, err := w.backUp(t.Context(), "vm2", succeed)
				first.Wait()
				if err != nil || strings.Count(out, "Waiting for the backup that vm1") != 1 {
					t.Errorf("the second says %q, %v", out, err)
				}
				last := w.cluster.LastBackup
				taken := last.Taken.Sub(start)
				if !slices.Equal(w.began, c.began) || last.Host != c.began[len(c.began)-1] ||
					taken < c.takenMin || taken > c.takenMax {
					t.Errorf("%v began; the last backup is %+v, after %s", w.began, last, taken)
				}
			})
		})
	}
}

func TestOnlyANewBackupIsAReasonToSkip(t *testing.T) {
	for age, want := range map[time.Duration]int{time.Second: 0, 2 * time.Minute: 1, -time.Hour: 1} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld()
			w.cluster.LastBackup.Taken = time.Now().Add(-age)
			if out, err := w.backUp(t.Context(), "vm1", succeed); err != nil || len(w.began) != want {
				t.Errorf("age %s: %d backups, want %d: %q, %v", age, len(w.began), want, out, err)
			}
		})
	}
}

func TestABackupThatIsNotRecordedSaysSo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		out, err := w.backUp(t.Context(), "cut", func() error { w.kill("cut", errors.New("no leader")); return nil })
		if err != nil || !strings.Contains(out, "has not recorded it: no leader") {
			t.Errorf("without a leader at the end: %q, %v", out, err)
		}
		if _, err := w.backUp(t.Context(), "cut", succeed); err == nil || len(w.began) != 1 {
			t.Errorf("without a leader at the start: %v began, %v", w.began, err)
		}
	})
}

func TestABackupWithExclusionsCountsOnlyIfItIsScheduled(t *testing.T) {
	for _, c := range []struct {
		excludes    bool
		ifOlderThan time.Duration
		counts      bool
	}{{false, 0, true}, {true, 0, false}, {true, time.Hour, true}} {
		w := newWorld()
		var out strings.Builder
		r := Run{IfOlderThan: c.ifOlderThan, Take: w.take, End: w.end, Messages: &out}
		r.Excludes = func() bool { return c.excludes }
		err := r.Do(t.Context(), func() (api.SavedBackup, error) { return api.SavedBackup{}, nil })
		if err != nil || w.cluster.LastBackup.Taken.IsZero() == c.counts ||
			strings.Contains(out.String(), "does not count") == c.counts {
			t.Errorf("%+v: recorded %+v, and said %q, %v", c, w.cluster.LastBackup, out.String(), err)
		}
	}
}
