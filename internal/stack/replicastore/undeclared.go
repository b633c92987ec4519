package replicastore

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/stack/projectmounts"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// A volume is undeclared if a replica has had it, but neither its spec nor its image has one at that path any more.
// It stays mounted if it has data. An empty one does not: Postgres 18 refuses to start with a mount at its old path.

// addUndeclared adds the undeclared volumes that stay to a task's other mounts.
func (s *Store) addUndeclared(ctx context.Context, t *cluster.Task, mounts []mount.Mount) ([]mount.Mount, error) {
	targets := replicadata.Paths(t)
	for _, other := range s.tasksOf(replicaOf(t)) { // the leader may not have heard of these yet
		for _, m := range s.mountsOfTask(other.ID) {
			targets = append(targets, m.target)
		}
	}
	for _, target := range targets {
		if indexOfTarget(mounts, target) >= 0 {
			continue
		}
		spec := mount.Mount{Type: mount.TypeVolume, Target: target}
		m, _ := mountOf(t, spec, "")
		if stays, err := s.volume(m.name).staysMounted(ctx, m); err != nil {
			return nil, fmt.Errorf("cannot check the volume at %s: %w", target, err)
		} else if stays {
			mounts = append(mounts, spec)
		}
	}
	return mounts, nil
}

// staysMounted reports whether an undeclared volume has data, or may get some from a task that saves when it stops.
func (v *replicaVolume) staysMounted(ctx context.Context, m replicaMount) (stays bool, err error) {
	mayWrite := func(t Task) bool { return t.isLive() && v.isMountedBy(t.ID) }
	hasWriter := slices.ContainsFunc(v.store.tasksOf(v.replica), mayWrite)
	err = v.lock.with(ctx, func() error {
		r, _ := readRecord(v.home) // create meets the same error
		seeds, _ := projectmounts.SeedsOf(r.current(v.home))
		if !exists(v.home) || m.isScratch() || slices.ContainsFunc(seeds, isFileSeed) {
			return nil
		}
		if _, err := v.create(ctx, m); err != nil { // data that has just arrived lacks the record that check needs
			return err
		}
		err := v.check(ctx)
		hasTwoVersions := r.Handover.Successor != "" // check sees only one
		stays = hasWriter || hasTwoVersions || v.state.Load() != unwritten
		return err
	})
	return stays, err
}

// isUndeclared reports that for a mount of a container with this image.
func (s *Store) isUndeclared(ctx context.Context, m replicaMount, image string) (bool, error) {
	inSpec := m.task.Spec.ContainerSpec.Mounts
	hasTemplate := func(spec mount.Mount) bool { return strings.Contains(spec.Target, "{{") }
	if indexOfTarget(inSpec, m.target) >= 0 || slices.ContainsFunc(inSpec, hasTemplate) {
		return false, nil
	}
	declared, err := s.cfg.Engine.ImageVolumes(ctx, image)
	if err != nil {
		return false, err
	}
	return !slices.ContainsFunc(declared, func(target string) bool { return path.Join("/", target) == m.target }), nil
}

// Notes names the undeclared volumes of a task's container.
func (s *Store) Notes(ctx context.Context, taskID string) (notes []string) {
	c, _ := s.containerOf(taskID)
	if c == nil {
		return nil
	}
	for _, m := range c.mounts {
		if is, _ := s.isUndeclared(ctx, m, c.image); is { // after an error, a later deployment says it
			notes = append(notes, fmt.Sprintf("its volume at %s stays mounted, although neither the image nor the "+
				"service declares it any more; add %[1]s to the service's volumes to give new replicas one too; %s",
				m.target, replicadata.HowToStartAfresh(m.task.ServiceAnnotations.Name, m.name)))
		}
	}
	return notes
}
