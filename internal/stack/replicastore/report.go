package replicastore

import (
	"context"
	"path/filepath"
	"slices"

	"github.com/docker/docker/api/types/volume"

	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// This file answers the questions of task statuses, volume reports and transfers.

// Paths returns where a task's container has data, and which of that was written to. all is nil while that is unknown.
func (s *Store) Paths(taskID string) (all, writtenTo []string) {
	c, _ := s.containerOf(taskID)
	if c == nil || !s.isLoaded.Load() || s.root == "" {
		return nil, nil
	}
	all = []string{}
	for _, m := range c.mounts {
		if m.isScratch() {
			continue
		}
		switch v := s.knownVolume(m.name); {
		case v == nil: // its service may get replica volumes later
			t := findTask(s.tasksOf(replicaOf(m.task)), taskID)
			if !t.isLive() || t.Kept {
				return nil, nil
			}
		case v.state.Load() == unknown, v.unadopted.Load() != nil:
			return nil, nil
		case v.state.Load() == written:
			writtenTo = append(writtenTo, m.target)
		}
		all = append(all, m.target)
	}
	return all, writtenTo
}

// Check looks for a task's writes now, and reports whether there may be any. If ctx ends first, the search continues in
// the background.
func (s *Store) Check(ctx context.Context, taskID string) (mayBeWritten bool) {
	for _, m := range s.mountsOfTask(taskID) {
		if isWritten, _ := s.Written(ctx, taskID, m.target); isWritten {
			mayBeWritten = true
		}
	}
	return mayBeWritten
}

// Written is like Check for one path. isKnown is false if the task has no replica volume there.
func (s *Store) Written(ctx context.Context, taskID, target string) (mayBeWritten, isKnown bool) {
	for _, m := range s.mountsOfTask(taskID) {
		if v := s.knownVolume(m.name); v != nil && m.target == target {
			return !m.isScratch() && !v.isUnwritten(ctx), true
		}
	}
	return false, false
}

func (v *replicaVolume) isUnwritten(ctx context.Context) bool {
	if v.state.Load() != written && v.lock.with(ctx, func() error { return v.check(ctx) }) != nil {
		v.needsCheck.Store(true)
		v.wake.Send()
		return false
	}
	return v.state.Load() == unwritten
}

// IsDisposable reports whether a transfer may replace a volume as if it were empty.
func (s *Store) IsDisposable(ctx context.Context, name string) bool {
	v := s.knownVolume(name)
	if v == nil || !exists(v.path(hiddenFile)) {
		return false
	}
	err := v.lock.with(ctx, func() error { v.comparison.distrustTimes(); return nil })
	return err == nil && v.isUnwritten(ctx)
}

// Arrived notes that a transfer has replaced a volume's data.
func (s *Store) Arrived(name string) {
	if v := s.knownVolume(name); v != nil {
		v.reveal()
		v.state.Store(unknown)
		v.wake.Send()
	}
}

// IsHidden reports whether a volume is a replica volume without data, which the node does not report.
func IsHidden(v volume.Volume) bool {
	_, isReplicaVolume := replicadata.Parse(v.Name)
	return isReplicaVolume && isRegular(filepath.Join(filepath.Dir(v.Mountpoint), hiddenFile))
}

// Directory returns where a volume's files are. That is its mount point, unless it has adopted a container's directory.
func Directory(v volume.Volume) string {
	if _, isReplicaVolume := replicadata.Parse(v.Name); isReplicaVolume && v.Driver == "local" {
		if r, err := readRecord(filepath.Dir(v.Mountpoint)); err == nil {
			return r.current(filepath.Dir(v.Mountpoint))
		}
	}
	return v.Mountpoint
}

func (s *Store) warn(m replicaMount, text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.warnings[m.task.ID] = append(s.warnings[m.task.ID], text)
}

// Warnings names what a task's start has withheld from its volumes, or has replaced in them.
func (s *Store) Warnings(taskID string) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.warnings[taskID])
}
