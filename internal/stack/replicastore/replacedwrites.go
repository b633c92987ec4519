package replicastore

import (
	"context"
	"path/filepath"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// ReplacedWrites returns the previous versions that the tasks of a service have caused. It first ends the handovers
// that are due, so the answer is final for each container that has stopped.
func (s *Store) ReplacedWrites(ctx context.Context, serviceID string) (all []api.SetAside) {
	for _, t := range s.cfg.Tasks() {
		for _, m := range s.mountsOfTask(t.ID) {
			v := s.knownVolume(m.name)
			if v == nil || t.ServiceID != serviceID {
				continue
			}
			if r, _ := readRecord(v.home); r.Handover.Task == t.ID && r.Handover.Successor != "" {
				_ = v.lock.with(ctx, func() error { return v.settle(ctx, "") }) // maintain repeats it, and logs errors
			}
			if name := replicadata.PreviousName(m.name, t.ID); exists(filepath.Join(s.root, name)) {
				all = append(all, api.SetAside{TaskID: t.ID, Target: m.target, Volume: name})
			}
		}
	}
	return all
}
