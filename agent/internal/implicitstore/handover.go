package implicitstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// Each task of a replica has its own version of a mount's data (an anonymous volume or a writable uploaded file).
// Before a new task starts, it takes over the data of an earlier version. In a start-first update the old task still
// runs, so the new task gets a copy, and the old task's version remains the original.

// ErrInUse matches errors that mean that a replica's data is not free yet. Repeat the call.
var ErrInUse = errors.New("waiting for the previous task to release the data")

// State is what the store needs to know of a task. The zero value is that of a task that has ended.
type State struct {
	// Live is set if its container may run, Stopping if it was told to stop, and Running if it is ready and is to stay.
	Live, Stopping, Running bool
	// Stale is set if its replica has moved or was removed.
	Stale bool
	// Inherits is set if its service keeps implicit data.
	Inherits bool
}

// exclusively calls f unless another call works on the replica's files.
func (s *Store) exclusively(replica string, f func() error) error {
	s.mu.Lock()
	wasBusy := s.busy[replica]
	s.busy[replica] = true
	s.mu.Unlock()
	if wasBusy {
		return ErrInUse
	}
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.busy, replica)
	}()
	return f()
}

// TakeOver gives a container that has not started the data of its replica. With fresh, it deletes that data instead. It
// may be repeated.
func (s *Store) TakeOver(ctx context.Context, m Mount, fresh bool) error {
	err := s.exclusively(m.Replica, func() error { return s.takeOver(ctx, m, fresh) })
	if err != nil {
		return fmt.Errorf("take over %s: %w", m.Target, err)
	}
	return nil
}

func (s *Store) takeOver(ctx context.Context, m Mount, fresh bool) error {
	versions, recorded := s.versions(m)
	if recorded || isMissing(m.Source) { // a daemon in a container may not see the engine's volumes
		return nil
	}
	states := s.statesOf(versions)
	usable := withoutStale(versions, states)
	if fresh {
		usable = nil
	}
	if slices.ContainsFunc(usable, func(r record) bool { return states[r.Task].Stopping }) {
		return ErrInUse
	}
	source, found := original(usable, states)
	for _, r := range versions {
		if r.Source != source.Source && !states[r.Task].Live {
			if err := s.discard(r); err != nil {
				return err
			}
		}
	}
	if err := s.recordShipped(ctx, m); err != nil {
		return err
	}
	next := record{Mount: m}
	if found {
		if states[source.Task].Live {
			next.CopyOf = source.Task
		}
		if err := s.merge(ctx, source.Mount, m, next.CopyOf != ""); err != nil {
			return err
		}
	}
	if err := flush(m.Source); err != nil {
		return err
	}
	return s.add(next, versions)
}

func (s *Store) statesOf(versions []record) map[string]State {
	states := make(map[string]State)
	for _, r := range versions {
		states[r.Task] = s.stateOf(r.Task)
	}
	return states
}

// withoutStale returns the versions that are newer than all stale ones.
func withoutStale(versions []record, states map[string]State) []record {
	if i := slices.IndexFunc(versions, func(r record) bool { return states[r.Task].Stale }); i >= 0 {
		return versions[:i]
	}
	return versions
}

// original returns the version that a new task continues with: the newest that is not just a copy for a start-first
// attempt. A copy becomes the original when its task outlives the one that it was taken from.
func original(versions []record, states map[string]State) (record, bool) {
	for _, r := range versions {
		hasOriginal := slices.ContainsFunc(versions, func(o record) bool { return o.Task == r.CopyOf })
		outlivedIt := states[r.Task].Live && !states[r.CopyOf].Live
		if !hasOriginal || outlivedIt {
			return r, true
		}
	}
	return record{}, false
}

// Adopt records a mount of a container that was started without [Store.TakeOver], as by an older miniswarm. A stopped
// container is ignored if another version of the data exists, because a later task may already have inherited its data.
func (s *Store) Adopt(m Mount, running bool) error {
	versions, recorded := s.versions(m)
	mayHaveHandedOver := len(versions) > 0 && !running
	if recorded || mayHaveHandedOver || isMissing(m.Source) {
		return nil
	}
	return s.add(record{Mount: m}, versions)
}

// Collect deletes the data of ended tasks that is stale, or whose replica runs with another version of it.
func (s *Store) Collect() (err error) {
	for _, r := range s.find(func(record) bool { return true }) {
		if !s.stateOf(r.Task).Live {
			err = errors.Join(err, s.exclusively(r.Replica, func() error { return s.collect(r.Mount) }))
		}
	}
	return err
}

func (s *Store) collect(m Mount) error {
	versions, _ := s.versions(m)
	states := s.statesOf(versions)
	usable := len(withoutStale(versions, states))
	running := slices.IndexFunc(versions, func(r record) bool { return states[r.Task].Running })
	runningTaskInherits := running >= 0 && states[versions[running].Task].Inherits
	for i, r := range slices.Backward(versions) { // an interruption must not leave only an older version
		var err error
		switch {
		case states[r.Task].Live:
		case i >= usable, runningTaskInherits:
			err = s.discard(r)
		case running >= 0:
			err = s.forget(r) // as in Swarm, the data stays with the stopped container
		}
		if err != nil {
			return fmt.Errorf("delete the data of task %s in %s: %w", r.Task, r.Target, err)
		}
	}
	return nil
}
