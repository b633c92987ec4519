package projectmounts

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/docker/docker/api/types/volume"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/filekind"
	"github.com/miniswarm/miniswarm/internal/base/safefile"
)

// This file tells a deployment whether the node can apply an [edit], which updates a volume to a newly uploaded version
// of its project directory (a seed). An obstacle is a reason why it cannot.

// CheckEdit says what becomes, or has become, of an edit of a volume. It does not change the volume.
func (s *Store) CheckEdit(ctx context.Context, name string, req api.EditRequest) (check api.EditCheck) {
	err := s.withVolume(ctx, name, func(v volume.Volume) error {
		check = s.checkEdit(ctx, v, req)
		return nil
	})
	if err != nil {
		check.Obstacle = err.Error()
	}
	return check
}

// HasOnlySeed reports whether a volume has nothing that another node would not get from its seed, apart from caches.
func (s *Store) HasOnlySeed(ctx context.Context, name string) bool {
	err := s.withVolume(ctx, name, func(v volume.Volume) error {
		if !isPlain(v) || seedsOf(v)[0] == "" {
			return errNotPlain
		}
		e, err := s.openEdit(ctx, v)
		if err != nil {
			return err
		}
		defer e.data.Close()
		if e.written == nil {
			return nil
		}
		return fs.WalkDir(e.data.FS(), ".", func(path string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() || filekind.IsCache(path) {
				return errors.Join(err, context.Cause(ctx))
			}
			return e.old.check(e.data, path, path)
		})
	})
	return err == nil
}

func (s *Store) checkEdit(ctx context.Context, v volume.Volume, req api.EditRequest) api.EditCheck {
	if last, ok := lastResult(v, req.Seed); ok && req.Deployed {
		return last
	}
	if hasSeed(v, req.Seed) || req.Deployed && isUserMade(v) {
		return api.EditCheck{}
	}
	if !isPlain(v) {
		return resultOf(nil, errNotPlain)
	}
	if awaits, _ := awaitsSeed(v); awaits { // openEdit meets the same error
		return api.EditCheck{}
	}
	e, err := s.openEdit(ctx, v)
	if err != nil {
		return resultOf(nil, err)
	}
	defer e.data.Close()
	if e.next = req.Listing; e.written != nil && req.Deployed {
		e.next, err = s.listingOf(ctx, v.Mountpoint, req.Seed)
	}
	if e.written == nil || e.next == nil || err != nil {
		return resultOf(nil, e.written)
	}
	m, err := e.planMerge(ctx)
	check := resultOf(m, err)
	if seeds := seedsOf(v); len(m[apply]) == 0 && len(seeds) == 1 {
		check.SameAs = seeds[0]
	}
	return check
}

// resultOf describes an edit. m is nil if it is no merge.
func resultOf(m merge, err error) api.EditCheck {
	check := api.EditCheck{Written: m != nil, Withheld: m.files(conflict, skipData, keep), Authored: m.authored(conflict)}
	if err != nil {
		check.Obstacle, check.Withheld = err.Error(), m.files(apply, conflict, skipData, keep)
		check.Authored = m.authored(apply, conflict)
	}
	check.Authored = check.Authored[:min(len(check.Authored), cluster.MaxWithheldFiles)]
	check.Withheld = check.Withheld[:min(len(check.Withheld), cluster.MaxWithheldFiles)]
	return check
}

// resultFile has the result of a volume's last edit, by its seed, if anything was withheld.
func resultFile(v volume.Volume) string {
	return filepath.Join(filepath.Dir(v.Mountpoint), "miniswarm-withheld")
}

func saveResult(v volume.Volume, id string, result api.EditCheck) error {
	if result.Obstacle == "" && len(result.Withheld) == 0 {
		return os.RemoveAll(resultFile(v))
	}
	return safefile.WriteJSON(resultFile(v), map[string]api.EditCheck{id: result})
}

func lastResult(v volume.Volume, id string) (result api.EditCheck, ok bool) {
	var results map[string]api.EditCheck
	if safefile.ReadJSON(resultFile(v), &results) == nil {
		result, ok = results[id]
	}
	return result, ok && !isUserMade(v)
}

// isUserMade reports whether a person has created a volume to take the place of the project's directory.
func isUserMade(v volume.Volume) bool { return len(v.Labels) == 0 && seedsOf(v)[0] == "" }
