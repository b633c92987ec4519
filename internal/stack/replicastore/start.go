package replicastore

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path"
	"slices"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/stack/projectmounts"
)

// This file has the two steps of a task. Prepare does what is slow while the previous task still runs, and changes no
// data. BeforeStart runs while the service may be down.

// fileVolumesDir is where a container mounts the volumes of its files, so that the engine knows that it writes to them.
const fileVolumesDir = "/.miniswarm"

// Prepare gives a new container its replica's volumes. A daemon that cannot see the engine's files changes nothing.
func (s *Store) Prepare(ctx context.Context, t *cluster.Task, want *engineclient.Container) error {
	if err := s.sync(ctx); err != nil || s.root == "" {
		return err
	}
	image, imageErr := s.cfg.Engine.Image(ctx, want.Config.Image)
	declared, err := s.cfg.Engine.ImageVolumes(ctx, want.Config.Image)
	if err := cmp.Or(imageErr, err); err != nil {
		return err
	}
	mounts := slices.Clone(want.Host.Mounts)
	for _, target := range declared {
		if indexOfTarget(mounts, target) < 0 {
			mounts = append(mounts, mount.Mount{Type: mount.TypeVolume, Target: path.Join("/", target)})
		}
	}
	if mounts, err = s.addUndeclared(ctx, t, mounts); err != nil {
		return err
	}
	for i, spec := range slices.Clone(mounts) {
		m, ok := mountOf(t, spec, image)
		hasTemplate := m.isFile() && indexOfTarget(t.Spec.ContainerSpec.Mounts, m.target) < 0
		if !ok || hasTemplate {
			continue
		}
		v := s.volume(m.name)
		if err := v.lock.with(ctx, func() error { _, err := v.prepare(ctx, m); return err }); err != nil {
			return fmt.Errorf("cannot prepare the mount at %s: %w", m.target, err)
		}
		named := mount.Mount{
			Type: mount.TypeVolume, Source: m.name, Target: m.target, VolumeOptions: &mount.VolumeOptions{NoCopy: true},
		}
		if mounts[i] = named; m.isFile() {
			named.Target = path.Join(fileVolumesDir, m.name)
			mounts[i] = mount.Mount{Type: mount.TypeBind, Source: v.path(mountedFile), Target: m.target}
			mounts = append(mounts, named)
		}
	}
	want.Host.Mounts = mounts
	return nil
}

// prepare creates the volume, and stages the mount's seed if the data has another one.
func (v *replicaVolume) prepare(ctx context.Context, m replicaMount) (record, error) {
	if failed := v.unadopted.Load(); failed != nil {
		return record{}, failed.err
	}
	r, err := v.create(ctx, m)
	if err == nil && m.isFile() && !exists(v.path(mountedFile)) {
		err = os.WriteFile(v.path(mountedFile), nil, 0o600) // the engine checks that it exists
	}
	if err != nil {
		return r, err
	}
	seeds, _ := projectmounts.SeedsOf(r.current(v.home))
	if !m.isFile() && !m.isBuild() {
		if _, err := v.listings(ctx, seeds, m.target); err != nil { // the image may be gone by the next release
			return r, err
		}
	}
	if slices.Equal(seeds, []string{m.seed}) {
		return r, nil
	}
	if !m.isBuild() {
		if err := v.check(ctx); err != nil {
			return r, err
		}
	}
	return r, v.stage(ctx, m)
}

func (v *replicaVolume) stage(ctx context.Context, m replicaMount) (err error) {
	if v.staged.ID != m.seed || !exists(v.staged.Dir) {
		v.staged.Seed, err = v.fetch(ctx, m.seed, m.target)
	}
	v.staged.taskID = m.task.ID
	return err
}

// BeforeStart makes the volumes of a created container ready. It may be repeated. It returns the engine's ErrNotFound
// if the container must be created again.
func (s *Store) BeforeStart(ctx context.Context, t *cluster.Task, have container.InspectResponse) error {
	mounts := mountsOf(t, have)
	if len(mounts) == 0 {
		return nil
	}
	select {
	case <-s.cfg.Confirmed: // while this node was off, the replica may have moved
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := s.sync(ctx); err != nil || s.root == "" {
		return err
	}
	containers, err := s.cfg.Engine.AllContainers(ctx)
	if err != nil {
		return err
	}
	for _, m := range mounts {
		if m.legacyDir != "" {
			return fmt.Errorf("the container lacks volume %s: %w", m.name, cerrdefs.ErrNotFound)
		}
		if isUndeclared, err := s.isUndeclared(ctx, m, have.Image); err != nil {
			return err
		} else if isUndeclared { // its last writer may have stopped without saving anything
			if stays, err := s.volume(m.name).staysMounted(ctx, m); !stays {
				return fmt.Errorf("data in %s: %w", m.target, cmp.Or(err, error(cerrdefs.ErrNotFound)))
			}
		}
		if borrowed, err := s.volume(m.name).borrow(ctx, m, containers); err != nil {
			return fmt.Errorf("mount %s: %w", m.target, err)
		} else if borrowed {
			s.Started(t, have) // the leader must learn where the data is, even if the start fails
		}
		if err := s.volume(m.name).start(ctx, m, have.ID, containers); err != nil {
			return fmt.Errorf("mount %s: %w", m.target, err)
		}
	}
	return nil
}

func (v *replicaVolume) start(ctx context.Context, m replicaMount, id string, containers []container.Summary) error {
	holder, isShared, err := v.findUsers(m.task, containers)
	if err != nil {
		return err
	}
	if err := v.claim(m.task.ID, holder != ""); err != nil {
		return err
	}
	r, err := readRecord(v.home)
	seeds, _ := projectmounts.SeedsOf(v.path(dataDir))
	isInPlace := err == nil && r.Handover.Dir == "" && holder == ""
	if !isInPlace || !slices.Equal(seeds, []string{m.seed}) { // a plain restart does not even wait for a check
		h := handover{Holder: holder, Successor: id, Task: m.task.ID}
		if err := v.lock.with(ctx, func() error { return v.update(ctx, m, h) }); err != nil {
			return err
		}
	}
	if m.isFile() {
		return v.linkFile()
	}
	if !isShared {
		topFiles(ctx, v.path(dataDir), func(f file) {
			if f.isLeftover() {
				_ = f.root.Remove(f.path) // Compose would leave it too
			}
		})
	}
	return nil
}

// findUsers returns the replica's container that is to keep running beside a new task, and whether other containers
// have mounted the volume by its name. Any further container of the replica must stop first.
func (v *replicaVolume) findUsers(t *cluster.Task, all []container.Summary) (holder string, isShared bool, err error) {
	for _, c := range all {
		taskID := c.Labels[engineclient.LabelTaskID]
		runs := c.State == container.StateRunning || c.State == container.StatePaused
		uses := hasVolume(c.Mounts, v.name) || v.isMountedBy(taskID)
		switch other := v.task(taskID); {
		case !runs, !uses:
		case c.Labels[engineclient.LabelServiceID] != t.ServiceID:
			isShared = true
		case other.isLive() && !other.Stopping && holder == "":
			holder = c.ID
		default:
			return "", false, fmt.Errorf("%w: container %.12s still runs; if it does not stop, see 'miniswarm doctor'",
				ErrInUse, c.ID)
		}
	}
	return holder, isShared, nil
}

func (v *replicaVolume) isMountedBy(taskID string) bool {
	return slices.ContainsFunc(v.store.mountsOfTask(taskID), func(m replicaMount) bool { return m.name == v.name })
}

// claim waits for a task whose container the engine may be starting.
func (v *replicaVolume) claim(taskID string, getsCopy bool) error {
	v.store.mu.Lock()
	defer v.store.mu.Unlock()
	for _, other := range v.store.tasks[v.replica] {
		isAhead := other.ID == v.starter && !getsCopy
		isStopping := other.Stopping && other.State == swarm.TaskStateStarting
		if other.ID != taskID && other.isLive() && (isAhead || isStopping) {
			return fmt.Errorf("%w: task %s has not ended yet", ErrInUse, other.ID)
		}
	}
	v.starter = taskID
	return nil
}
