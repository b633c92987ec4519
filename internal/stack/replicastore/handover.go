package replicastore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/volume/treecopy"
)

// handover says that a container, the holder, has the replica's data in a directory other than _data. Either it was
// created without the named volume (adopt.go), or a start-first update has put a copy there for its successor, or both.
// It is stored before any directory moves, and each later step can be repeated.
type handover struct {
	Dir string
	// Holder and Successor are containers. Task is that of the successor, or else that of the holder.
	Holder, Successor, Task string
	// Copied is what the successor has got of Dir's files. It is empty if Dir must be kept anyway. Given is what the
	// successor has started with.
	Copied, Given treecopy.Fingerprint
	// Served is set once the successor's task was running, so that clients may have written to the copy.
	Served bool
}

type outcome int

const (
	undecided outcome = iota
	useOriginal
	useCopy
)

func (h handover) outcome(holderRuns, successorRuns bool) outcome {
	switch {
	case holderRuns && (successorRuns || h.Successor == ""):
		return undecided
	case !holderRuns && (successorRuns || h.Served):
		return useCopy
	}
	return useOriginal
}

// beginHandover gives the volume's name to a successor's directory, while the holder keeps running on its own.
func (v *replicaVolume) beginHandover(ctx context.Context, r record, h handover, dir string) error {
	isAdopted := r.Handover.Dir != ""
	h.Dir = cmp.Or(r.Handover.Dir, v.path(originalDir))
	if isAdopted {
		if err := v.retire(ctx, r, v.path(dataDir), r.Handover.Task, hasData(ctx, v.path(dataDir))); err != nil {
			return err
		}
	}
	r.Handover = h
	if err := v.save(r); err != nil {
		return err
	}
	if !isAdopted {
		if err := v.move(ctx, v.path(dataDir), h.Dir); err != nil {
			return err
		}
	}
	return v.move(ctx, dir, v.path(dataDir))
}

// settle ends a handover as soon as one of its containers has stopped. removed is a container that counts as stopped.
func (v *replicaVolume) settle(ctx context.Context, removed string) error {
	r, err := readRecord(v.home)
	h := &r.Handover
	if err != nil || h.Dir == "" {
		return err
	}
	holder, holderErr := v.store.stateOf(ctx, h.Holder, removed)
	successor, err := v.store.stateOf(ctx, h.Successor, removed)
	if err := cmp.Or(holderErr, err); err != nil {
		return err
	}
	task := v.task(h.Task)
	if h.Successor != "" && !h.Served && task.State == swarm.TaskStateRunning {
		h.Served = true
		if err := v.save(r); err != nil {
			return err
		}
	}
	isAboutToStart := successor.Status == container.StateCreated && v.copiedFor == h.Task && task.isLive()
	switch h.outcome(holder.Running, successor.Running || isAboutToStart) {
	case useOriginal:
		return v.store.cfg.Exclusively(ctx, v.name, func() error { return v.restoreOriginal(ctx, r, holder.Running) })
	case useCopy:
		if err := v.retire(ctx, r, h.Dir, h.Task, treecopy.Changed(h.Copied, r.fingerprint(ctx, h.Dir))); err != nil {
			return err
		}
		r.Handover = handover{}
		return v.save(r)
	}
	return nil
}

func (v *replicaVolume) restoreOriginal(ctx context.Context, r record, holderRuns bool) error {
	h, data := r.Handover, v.path(dataDir)
	if !exists(h.Dir) { // it has not left its place, or is back
		r.Handover = handover{}
		return v.save(r)
	}
	v.state.Store(unknown)
	hasOwnWrites := hasData(ctx, data) && treecopy.Changed(h.Given, r.fingerprint(ctx, data))
	if err := v.retire(ctx, r, data, h.Task, hasOwnWrites); err != nil {
		return err
	}
	if hasOwnWrites && holderRuns && !r.Scratch {
		v.failed.add(v.task(h.Task).Task)
	}
	r.Handover = handover{}
	if holderRuns && h.Dir != v.path(originalDir) {
		// That container does not protect the named volume from a prune.
		r.Handover = handover{Dir: h.Dir, Holder: h.Holder, Task: h.Task}
		return errors.Join(os.Mkdir(data, 0o755), v.save(r))
	}
	if err := v.move(ctx, h.Dir, data); err != nil {
		return err
	}
	_ = v.linkFile() // only for 'docker cp', and only if the volume is a file's
	return v.save(r)
}

// hasData reports whether a directory may have a file that is worth keeping.
func hasData(ctx context.Context, dir string) bool {
	differs, err := new(comparison).differs(ctx, dir)
	return differs || err != nil
}

func (s *Store) stateOf(ctx context.Context, id, removed string) (container.State, error) {
	if id == "" || id == removed {
		return container.State{}, nil
	}
	have, err := s.cfg.Engine.Inspect(ctx, id)
	if cerrdefs.IsNotFound(err) {
		return container.State{}, nil
	} else if err != nil {
		return container.State{}, err
	}
	return *have.State, nil
}

// Release moves data out of a container that is about to be removed with its anonymous volumes and files.
func (s *Store) Release(ctx context.Context, containerID string) error {
	if err := s.sync(ctx); err != nil {
		return err
	}
	for _, v := range s.allVolumes() {
		if failed := v.unadopted.Load(); failed != nil && failed.holder == containerID {
			return failed.err
		}
		if r, _ := readRecord(v.home); r.Handover.Holder != containerID { // a damaged record must not block the node
			continue
		}
		if err := v.lock.with(ctx, func() error { return v.settle(ctx, containerID) }); err != nil {
			return fmt.Errorf("save the data in volume %s: %w", v.name, err)
		}
	}
	return nil
}
