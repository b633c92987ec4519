package implicitstore

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/safefile"
)

// A replica's next task on the same node inherits its anonymous volumes and writable uploaded files. This file keeps
// the records, one JSON file each, of which task's mount holds that data. The records of one replica and target path
// are its "versions". handover.go chooses among them.

// Mount is an anonymous volume or a writable file of one task's container.
type Mount struct {
	Task, Replica string
	// Target is the path in the container, Source that on the node.
	Target, Source string
	// Created is when the container was created.
	Created time.Time
}

// record says that a mount has its replica's data.
type record struct {
	Mount
	// Generation orders the records of a replica.
	Generation int
	// CopyOf is the task that still ran when its data was copied. As long as that has a record, it has the original.
	CopyOf string `json:",omitempty"`
}

// Store knows which mounts have the data of a node's replicas. It is safe for concurrent use.
type Store struct {
	dir     string
	stateOf func(taskID string) State

	mu      sync.Mutex
	records map[string]record // by source; guarded by mu
	busy    map[string]bool   // the replicas whose files are being merged or deleted; guarded by mu
}

// Open reads the store in dir, which need not exist. After an error, the store has the records that it could read.
func Open(dir string, stateOf func(taskID string) State) (*Store, error) {
	s := &Store{dir: dir, stateOf: stateOf, records: make(map[string]record), busy: make(map[string]bool)}
	names, _ := fs.Glob(os.DirFS(dir), "*/*.json") // the pattern is valid
	var errs []error
	for _, name := range names {
		var r record
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err == nil {
			err = json.Unmarshal(text, &r)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("read %s in %s: %w", name, dir, err))
			continue
		}
		s.records[r.Source] = r
	}
	return s, errors.Join(errs...)
}

func (s *Store) file(m Mount, extension string) string {
	return filepath.Join(s.dir, m.Task, fmt.Sprintf("%.8x%s", sha256.Sum256([]byte(m.Source)), extension))
}

// find returns some records, the newest first. It omits those whose volume was removed, as by a prune.
func (s *Store) find(matches func(record) bool) (found []record) {
	s.mu.Lock()
	for _, r := range s.records {
		if matches(r) {
			found = append(found, r)
		}
	}
	s.mu.Unlock()
	slices.SortFunc(found, func(a, b record) int { return b.Generation - a.Generation })
	return slices.DeleteFunc(found, func(r record) bool { return isMissing(r.Source) })
}

// isMissing is also true for a path that is hidden from a daemon that does not run as root.
func isMissing(path string) bool {
	_, err := os.Lstat(path)
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission)
}

// versions returns the records of the same replica and target, and whether m is among them.
func (s *Store) versions(m Mount) (found []record, recorded bool) {
	found = s.find(func(r record) bool { return r.Replica == m.Replica && r.Target == m.Target })
	return found, slices.ContainsFunc(found, func(r record) bool { return r.Source == m.Source })
}

// add makes r the newest of some versions.
func (s *Store) add(r record, versions []record) error {
	if len(versions) > 0 {
		r.Generation = versions[0].Generation + 1
	}
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	if err := writeFile(s.file(r.Mount, ".json"), text); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.records[r.Source] = r
	return nil
}

func writeFile(path string, content []byte) error {
	if err := safefile.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return safefile.Write(path, content, 0o600)
}

// forget removes a record for good, so that data that is half deleted is never inherited.
func (s *Store) forget(r record) error {
	path := s.file(r.Mount, ".json")
	err := os.Remove(path)
	if err == nil {
		err = safefile.SyncDir(filepath.Dir(path))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.records, r.Source)
	return nil
}

// discard removes a record and its data. The empty volume or file stays, because its container refers to it.
func (s *Store) discard(r record) error {
	if err := s.forget(r); err != nil {
		return err
	}
	if info, err := os.Lstat(r.Source); err == nil && !info.IsDir() {
		return os.Truncate(r.Source, 0)
	}
	entries, err := os.ReadDir(r.Source)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, entry := range entries {
		err = errors.Join(err, os.RemoveAll(filepath.Join(r.Source, entry.Name())))
	}
	return err
}

// Targets returns the paths at which a task has its replica's data.
func (s *Store) Targets(taskID string) (targets []string) {
	for _, r := range s.find(func(r record) bool { return r.Task == taskID }) {
		targets = append(targets, r.Target)
	}
	slices.Sort(targets)
	return targets
}

// Written reports whether a mount has a file of at least minSize bytes that this task or an earlier one has written.
// known is false if the store cannot tell.
func (s *Store) Written(ctx context.Context, taskID, target string, minSize int64) (written, known bool) {
	found := s.find(func(r record) bool { return r.Task == taskID && r.Target == target })
	if len(found) == 0 {
		return false, false
	}
	t, err := s.openTree(found[0].Mount)
	if err != nil {
		return false, false
	}
	defer t.root.Close()
	written, err = t.hasWritten(ctx, top, func(_ string, info fs.FileInfo) bool { return info.Size() >= minSize })
	return written, err == nil
}

// Tasks returns the ids of the tasks that the store has files about.
func (s *Store) Tasks() []string {
	ids, _ := fs.Glob(os.DirFS(s.dir), "*") // the pattern is valid
	return ids
}

// Remove forgets tasks whose containers are gone.
func (s *Store) Remove(taskIDs ...string) (err error) {
	s.mu.Lock()
	maps.DeleteFunc(s.records, func(_ string, r record) bool { return slices.Contains(taskIDs, r.Task) })
	s.mu.Unlock()
	for _, id := range taskIDs {
		err = errors.Join(err, os.RemoveAll(filepath.Join(s.dir, id)))
	}
	return err
}

// RemoveAll removes the store's directory, when the node has no containers any more.
func (s *Store) RemoveAll() error { return os.RemoveAll(s.dir) }
