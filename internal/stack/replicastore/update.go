package replicastore

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/filekind"
	"github.com/miniswarm/miniswarm/internal/stack/projectmounts"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// This file decides what a task starts with if its image or file has changed, or if its predecessor still runs.

type action int

const (
	keep      action = iota
	replace          // by the seed
	overwrite        // like replace, but the data is kept as the previous version
	merge            // the seed's changes, as far as that is safe
)

// decide chooses the action for data with these seeds. startsFirst is set if another container still uses the data.
func decide(m replicaMount, seeds []string, isWritten, startsFirst bool) action {
	switch {
	case m.isScratch() && startsFirst: // not worth a copy, which could fail the update
		return replace
	case slices.Equal(seeds, []string{m.seed}):
		return keep
	case !isWritten, m.isBuild():
		return replace
	case len(seeds) == 0: // a person has imported it
		return merge
	case isFileSeed(seeds[0]) != m.isFile(), m.isFile() && replicadata.IsConfigFile(m.target):
		return overwrite
	}
	return merge
}

// update brings the volume to the mount's seed. h has a holder if that container keeps running.
func (v *replicaVolume) update(ctx context.Context, m replicaMount, h handover) error {
	defer v.wake.Send()
	if v.copiedFor == h.Task {
		v.copiedFor = "" // undo the earlier attempt, whose copy is old by now
	}
	if err := v.settle(ctx, ""); err != nil {
		return err
	}
	r, err := readRecord(v.home)
	if old := r.Handover; old.Successor != "" || cmp.Or(old.Holder, h.Holder) != h.Holder {
		return fmt.Errorf("%w: container %.12s still runs", ErrInUse, old.Holder)
	}
	if err != nil {
		return err
	}
	if err := v.failed.check(m.task); err != nil && h.Holder != "" {
		return err
	}
	if h.Holder != "" && v.state.Load() != written { // before prepare checks for writes, so that none is missed
		h.Copied = r.fingerprint(ctx, r.current(v.home))
	}
	v.comparison.distrustTimes()
	if r, err = v.prepare(ctx, m); err != nil {
		return err
	}
	seeds, _ := projectmounts.SeedsOf(r.current(v.home))
	a := decide(m, seeds, v.state.Load() != unwritten, h.Holder != "")
	if a != keep {
		if err := v.stage(ctx, m); err != nil {
			return err
		}
	}
	if h.Holder != "" || a == replace || a == overwrite {
		if err := v.store.cfg.Exclusively(ctx, v.name, func() error { return v.exchange(ctx, r, h, a) }); err != nil {
			return err
		}
	}
	defer func() { v.staged = stagedSeed{} }()
	switch a {
	case merge:
		err = v.merge(ctx, m, seeds)
	case overwrite:
		v.store.warn(m, fmt.Sprintf("this version replaces what tasks had written to %s; their last version is kept "+
			"as volume %s for 7 days, and 'miniswarm volume export' saves it",
			m.target, replicadata.PreviousName(v.name, h.Task)))
	}
	if err != nil || h.Holder == "" {
		return err
	}
	if r, err = readRecord(v.home); err != nil {
		return err
	}
	if r.Handover.Given = r.Handover.Copied; a != keep {
		r.Handover.Given = r.fingerprint(ctx, v.path(dataDir))
	}
	return v.save(r)
}

// exchange gives the volume another directory: the staged seed, or a copy of the data.
func (v *replicaVolume) exchange(ctx context.Context, r record, h handover, a action) error {
	next, data := v.staged.Dir, v.path(dataDir)
	switch a {
	case keep, merge:
		next = v.temporary()
		if err := v.copyTree(ctx, r.current(v.home), next); v.waitsForSpace(h.Task, err) {
			return fmt.Errorf("%w: %w", ErrInUse, err)
		} else if err != nil {
			return fmt.Errorf("%w; use the update order stop-first, which needs no copy", err)
		}
		h.Copied = r.fingerprint(ctx, next)
	case overwrite:
		h.Copied = ""
	}
	if h.Holder != "" {
		if err := v.beginHandover(ctx, r, h, next); err != nil {
			return err
		}
		v.copiedFor = h.Task
	} else if err := v.retire(ctx, r, data, h.Task, a == overwrite); err != nil {
		return err
	} else if err := v.move(ctx, next, data); err != nil {
		return err
	}
	if a == replace || a == overwrite {
		v.state.Store(unwritten)
		projectmounts.RemoveOtherListings(data, v.staged.ID)
	}
	return nil
}

// merge applies the staged seed to written data, and warns of what does not arrive.
func (v *replicaVolume) merge(ctx context.Context, m replicaMount, seeds []string) error {
	data, next := v.path(dataDir), v.staged.Seed
	warn := func(format string, args ...any) {
		if !m.isScratch() {
			how := replicadata.HowToStartAfresh(m.task.ServiceAnnotations.Name, v.name)
			v.store.warn(m, fmt.Sprintf(format, args...)+"; "+how)
		}
	}
	if m.isFile() && len(seeds) > 0 {
		c := comparison{listing: next.Listing, verified: make(map[string]stamp)}
		if differs, err := c.differs(ctx, data); differs || err != nil {
			warn("this version of %s is NOT deployed, because tasks have written to the file", m.target)
			return err
		}
		return projectmounts.SetSeeds(data, []string{next.ID}, true)
	}
	old, err := v.listings(ctx, seeds, m.target)
	if err != nil {
		return err
	}
	if old == nil { // later images are compared with this one
		if len(seeds) > 0 && len(next.Listing) > 1 {
			warn("the image's files in %s are NOT deployed, because this node lacks the volume's earlier image", m.target)
		}
		_, isMarked := projectmounts.SeedsOf(data)
		_ = projectmounts.SetSeeds(data, []string{next.ID}, isMarked) // without it, every file counts as written
		v.state.Store(unknown)
		return nil
	}
	if code := findCopiedCode(ctx, data, old[0]); code != "" {
		warn("%s keeps code that an earlier image's container wrote, such as %q, so that code stays old unless the "+
			"image updates it", m.target, code)
	}
	if len(next.Listing) <= 1 && len(old[0]) > 1 { // a listing includes its root
		return nil // the image has given up the directory, which is no request to delete its files
	}
	result := projectmounts.Merge(ctx, data, old, next)
	if result.Obstacle != "" {
		warn("the image's changes in %s are NOT deployed to its volume: %s", m.target, result.Obstacle)
	} else if len(result.Withheld) > 0 {
		warn("the image's changes of %q in %s are NOT deployed, because they may be data", result.Withheld, m.target)
	}
	return ctx.Err()
}

// findCopiedCode names a source file that a task has created, as WordPress does at its first start.
func findCopiedCode(ctx context.Context, dir string, shipped api.Listing) (path string) {
	topFiles(ctx, dir, func(f file) {
		_, isShipped := shipped[f.path]
		isOwnCode := !isShipped && filekind.IsCode(f.path) && !filekind.IsCache(f.path)
		if path == "" && isOwnCode && f.isData() {
			path = f.path
		}
	})
	return path
}
