package replicastore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/miniswarm/miniswarm/internal/stack/projectmounts"
)

// Stored by 0.7: containers with real anonymous volumes and files of their own. A service that had no replica volumes
// at their start has them too. The store adopts such a directory: the named volume points to it by a [handover], and
// gets it when the container has stopped.

// candidate is a directory that may have a replica's data.
type candidate struct {
	replicaMount
	holder string
	rank   rank
	// generation orders the records of 0.7.
	generation int
}

type rank int

const (
	ineligible rank = iota
	stopped         // and without a record
	recordedCopy
	recorded
	recentlyLive
	live
)

// failedAdoption keeps the holder from being removed, and its replica from starting without the data.
type failedAdoption struct {
	holder string
	err    error
}

func (s *Store) adoptAll(ctx context.Context, tasks []Task) {
	candidates := make(map[string][]candidate)
	for _, t := range tasks {
		for _, c := range s.candidatesOf(t) {
			candidates[c.name] = append(candidates[c.name], c)
		}
	}
	for name, all := range candidates {
		v, best := s.volume(name), slices.MaxFunc(all, func(a, b candidate) int {
			return cmp.Or(int(a.rank-b.rank), a.generation-b.generation, a.task.CreatedAt.Compare(b.task.CreatedAt))
		})
		if !v.shouldAdopt(best) {
			v.unadopted.Store(nil)
		} else if err := v.lock.with(ctx, func() error { return v.adopt(ctx, best) }); err != nil {
			v.unadopted.Store(&failedAdoption{best.holder, fmt.Errorf("create volume %s: %w", name, err)})
		} else {
			v.unadopted.Store(nil)
		}
	}
}

func (s *Store) candidatesOf(t Task) (candidates []candidate) {
	have, _ := s.containerOf(t.ID)
	if have == nil {
		return nil
	}
	if t.isLive() {
		have.hasRun.Store(true)
	}
	hasHeir := slices.ContainsFunc(s.tasksOf(replicaOf(t.Task)), func(o Task) bool {
		return o.Kept && o.isLive() && o.CreatedAt.After(t.CreatedAt)
	})
	if !t.Kept && !hasHeir {
		return nil
	}
	for _, m := range have.mounts {
		c := candidate{replicaMount: m, holder: have.id}
		switch {
		case m.legacyDir == "":
		case t.isLive():
			c.rank = live
		case have.hasRun.Load():
			c.rank = recentlyLive
		case exists(filepath.Join(s.cfg.LegacyDir, t.ID)):
			c.rank, c.generation = s.rankByRecord(t.ID, m.target)
		case hasHeir: // otherwise the replica has long run elsewhere
			c.rank = stopped
		}
		if c.rank != ineligible {
			candidates = append(candidates, c)
		}
	}
	return candidates
}

// rankByRecord reads what 0.7 has noted about a mount. That release deleted the record with the data.
func (s *Store) rankByRecord(taskID, target string) (_ rank, generation int) {
	dir := os.DirFS(s.cfg.LegacyDir)
	names, _ := fs.Glob(dir, taskID+"/*.json") // the pattern is valid
	for _, name := range names {
		var r struct {
			Target, CopyOf string
			Generation     int
		}
		if text, err := fs.ReadFile(dir, name); err != nil || json.Unmarshal(text, &r) != nil || r.Target != target {
			continue
		}
		if r.CopyOf != "" { // for start-first; as long as the original has a record, that has not succeeded
			if original, _ := s.rankByRecord(r.CopyOf, target); original != ineligible {
				return recordedCopy, r.Generation
			}
		}
		return recorded, r.Generation
	}
	return ineligible, 0
}

// shouldAdopt never lets a stopped container replace what the named volume has got since.
func (v *replicaVolume) shouldAdopt(c candidate) bool {
	r, err := readRecord(v.home)
	if err != nil || r.Handover.Dir != "" || !exists(c.legacyDir) {
		return false
	}
	seeds, _ := projectmounts.SeedsOf(v.path(dataDir))
	isNew := !exists(v.home) || exists(v.path(hiddenFile)) && len(seeds) == 0
	return c.rank == live || isNew
}

func (v *replicaVolume) adopt(ctx context.Context, c candidate) error {
	if !v.shouldAdopt(c) {
		return nil
	}
	if seeds, _ := projectmounts.SeedsOf(c.legacyDir); len(seeds) == 0 {
		_ = projectmounts.SetSeeds(c.legacyDir, []string{c.seed}, false) // without it, every file counts as written
	}
	r, err := v.create(ctx, c.replicaMount)
	if err != nil {
		return err
	}
	v.state.Store(unknown)
	r.Handover = handover{Dir: c.legacyDir, Holder: c.holder, Task: c.task.ID}
	v.store.Wake()
	return v.save(r)
}

// RemoveLegacyRecords removes what 0.7 has noted about the tasks that are not among these.
func (s *Store) RemoveLegacyRecords(tasks map[string]bool) (err error) {
	ids, _ := fs.Glob(os.DirFS(s.cfg.LegacyDir), "*") // the pattern is valid
	for _, id := range ids {
		if !tasks[id] {
			err = errors.Join(err, os.RemoveAll(filepath.Join(s.cfg.LegacyDir, id)))
		}
	}
	_ = os.Remove(s.cfg.LegacyDir) // only if it is empty
	return err
}
