package replicastore

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/image/blobfetch"
)

// This file has each volume's background work: it watches for the first write, ends handovers, and deletes garbage.

const (
	// A volume is checked after minCheckPause, plus pausePerEntry for each file. That takes under 1% of a CPU.
	minCheckPause = 200 * time.Millisecond
	pausePerEntry = time.Millisecond
	// eventPause lets one round cover many events.
	eventPause  = 50 * time.Millisecond
	retryPause  = time.Second
	copyTimeout = 10 * time.Minute
)

func (v *replicaVolume) maintain(ctx context.Context) {
	var nextCheck, again <-chan time.Time
	var failure pacing.Failure
	for {
		var err error
		select {
		case <-ctx.Done():
			return
		case <-v.gone:
			return
		case <-nextCheck:
			nextCheck = nil
			v.needsCheck.Store(true)
		case <-again:
			err = v.cleanUp(ctx)
		case <-v.wake:
			err = v.cleanUp(ctx)
		}
		err = errors.Join(err, v.lock.with(ctx, func() error {
			if r, _ := readRecord(v.home); r.Scratch {
				return nil
			}
			if v.needsCheck.Swap(false) || v.state.Load() == unknown {
				if err := v.check(ctx); err != nil {
					v.needsCheck.Store(true)
					return err
				}
			}
			if nextCheck == nil && v.state.Load() != written && v.hasLiveTask() {
				nextCheck = time.After(minCheckPause + time.Duration(v.comparison.entries)*pausePerEntry)
			}
			return nil
		}))
		if err != nil {
			again = time.After(retryPause)
			isExpected := isTemporary(err) || errors.Is(err, ErrInUse)
			if log, _ := failure.Failed(time.Now(), err.Error()); log && !isExpected {
				v.store.cfg.Log.Warn("cannot clean up replica volume, retrying", "volume", v.name, "err", err,
					"todo", "if this persists, check the node's disk")
			}
		}
	}
}

func (v *replicaVolume) hasLiveTask() bool {
	return slices.ContainsFunc(v.store.tasksOf(v.replica), Task.isLive)
}

func (v *replicaVolume) cleanUp(ctx context.Context) error {
	r, _ := readRecord(v.home) // settle meets the same error
	if r.Handover.Successor == "" && v.store.cfg.IsMoving(v.name) {
		return ErrInUse // the last pass needs the volume, and is faster if its directory has stayed in place
	}
	var garbage []string
	err := v.lock.with(ctx, func() error {
		err := v.settle(ctx, "")
		if !v.task(v.staged.taskID).isLive() {
			v.staged = stagedSeed{}
		}
		garbage, _ = fs.Glob(os.DirFS(v.home), temporaryPrefix+"*") // the pattern is valid
		garbage = slices.DeleteFunc(garbage, func(name string) bool { return v.path(name) == v.staged.Dir })
		isNeeded := slices.ContainsFunc(v.store.tasksOf(v.replica), func(t Task) bool {
			mayMount := t.isLive() && cluster.Before(t.State, swarm.TaskStateRunning)
			return mayMount || v.isMountedBy(t.ID)
		})
		if err != nil || isNeeded {
			return err
		}
		return v.removeIfHidden(ctx)
	})
	for _, name := range garbage { // without the lock, for which a start may wait
		err = errors.Join(err, os.RemoveAll(v.path(name)))
	}
	return err
}

// removeIfHidden deletes a volume without data, unless a container has it.
func (v *replicaVolume) removeIfHidden(ctx context.Context) error {
	r, err := readRecord(v.home)
	if err != nil || r.Handover.Dir != "" || !exists(v.path(hiddenFile)) {
		return err
	}
	return v.store.cfg.Exclusively(ctx, v.name, func() error {
		if !r.Scratch {
			v.comparison.distrustTimes()
			if err := v.check(ctx); err != nil || v.state.Load() != unwritten {
				return err
			}
		}
		if !exists(v.path(hiddenFile)) { // it has just arrived
			return nil
		}
		if err := v.store.cfg.Engine.DeleteVolume(ctx, v.name); !cerrdefs.IsConflict(err) {
			return err
		}
		return nil
	})
}

// Leave deletes the volumes without data, when the node has no containers any more.
func (s *Store) Leave(ctx context.Context) error {
	err := s.syncing.with(ctx, func() error { return s.load(ctx) })
	for _, v := range s.allVolumes() {
		err = errors.Join(err, v.lock.with(ctx, func() error {
			if err := v.settle(ctx, ""); err != nil {
				return err
			}
			if err := v.removeIfHidden(ctx); !errors.Is(err, blobfetch.ErrUnreachable) {
				return err
			}
			v.reveal() // nobody can tell any more whether it was written to
			return nil
		}))
	}
	return errors.Join(err, s.RemoveLegacyRecords(nil))
}
