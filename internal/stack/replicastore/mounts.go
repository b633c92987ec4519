package replicastore

import (
	"cmp"
	"context"
	"errors"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/image/blobfetch"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// This file finds the mounts that are replica volumes, in a task's spec and in its container.

// replicaMount is a task's use of a replica volume.
type replicaMount struct {
	task               *cluster.Task
	name, target, seed string
	labels             map[string]string
	// legacyDir has the data of a container that was created without the named volume.
	legacyDir string
}

func (m replicaMount) isFile() bool { return isFileSeed(m.seed) }

func (m replicaMount) isScratch() bool { return !m.isFile() && replicadata.IsScratch(m.target) }

func (m replicaMount) isBuild() bool { return !m.isFile() && replicadata.IsBuild(m.target) }

// mountOf returns the replica volume that takes the place of a mount, if there is one. image is an image's id.
func mountOf(t *cluster.Task, spec mount.Mount, image string) (m replicaMount, ok bool) {
	target, options := path.Join("/", spec.Target), cmp.Or(spec.VolumeOptions, &mount.VolumeOptions{})
	m = replicaMount{
		task: t, name: replicadata.Name(t, target), target: target, seed: imageSeed + image, labels: options.Labels,
	}
	if id, isUploaded := cluster.SentFiles(spec); isUploaded {
		m.seed = fileSeed + id
		return m, !spec.ReadOnly
	}
	if options.NoCopy {
		m.seed = emptySeed
	}
	driver := cmp.Or(options.DriverConfig, &mount.Driver{})
	isPlain := cmp.Or(driver.Name, "local") == "local" && len(driver.Options) == 0
	isAnonymous := spec.Type == mount.TypeVolume && spec.Source == ""
	return m, isAnonymous && isPlain && !spec.ReadOnly
}

func indexOfTarget(mounts []mount.Mount, target string) int {
	return slices.IndexFunc(mounts, func(m mount.Mount) bool { return path.Clean(m.Target) == path.Join("/", target) })
}

// mountsOf returns the replica volumes of a task's container, sorted by path.
func mountsOf(t *cluster.Task, have container.InspectResponse) (mounts []replicaMount) {
	for _, point := range have.Mounts {
		spec := mount.Mount{Type: point.Type, Target: point.Destination} // an image's VOLUME is not in the spec
		if i := indexOfTarget(have.HostConfig.Mounts, point.Destination); i >= 0 {
			spec = have.HostConfig.Mounts[i]
		}
		if i := indexOfTarget(t.Spec.ContainerSpec.Mounts, point.Destination); i >= 0 {
			spec = t.Spec.ContainerSpec.Mounts[i]
		} else if spec.Source == replicadata.Name(t, path.Clean(spec.Target)) {
			spec.Source, spec.VolumeOptions = "", nil // undo Prepare
		}
		m, ok := mountOf(t, spec, have.Image)
		switch {
		case !ok:
			continue
		case hasVolume(have.Mounts, m.name):
		case m.isFile():
			m.legacyDir = filepath.Dir(point.Source)
		default:
			m.legacyDir = point.Source
		}
		mounts = append(mounts, m)
	}
	slices.SortFunc(mounts, func(a, b replicaMount) int { return strings.Compare(a.target, b.target) })
	return slices.CompactFunc(mounts, func(a, b replicaMount) bool { return a.name == b.name })
}

func hasVolume(mounts []container.MountPoint, name string) bool {
	return slices.ContainsFunc(mounts, func(m container.MountPoint) bool { return m.Name == name })
}

// taskContainer is a container that has started.
type taskContainer struct {
	id, image string
	mounts    []replicaMount
	// hasRun is set if its task was live while this daemon ran.
	hasRun atomic.Bool
}

// Started notes that a task's container has started, perhaps before the daemon did.
func (s *Store) Started(t *cluster.Task, have container.InspectResponse) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.containers[t.ID] == nil {
		s.containers[t.ID] = &taskContainer{id: have.ID, image: have.Image, mounts: mountsOf(t, have)}
		s.Wake()
	}
}

func (s *Store) containerOf(taskID string) (c *taskContainer, isKnown bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c, isKnown = s.containers[taskID]
	return c, isKnown
}

func (s *Store) mountsOfTask(taskID string) []replicaMount {
	if c, _ := s.containerOf(taskID); c != nil {
		return c.mounts
	}
	return nil
}

// findContainers asks the engine for the containers of which Started was not told.
func (s *Store) findContainers(ctx context.Context, tasks []Task) error {
	for _, t := range tasks {
		if _, isKnown := s.containerOf(t.ID); isKnown || cluster.Before(t.State, swarm.TaskStateRunning) {
			continue
		}
		have, err := s.cfg.Engine.Inspect(ctx, t.FullName())
		if isTemporary(err) { // a container that is too damaged to inspect must not block the node
			return err
		}
		if err == nil && have.State.Status != container.StateCreated {
			s.Started(t.Task, have)
			continue
		}
		s.mu.Lock()
		s.containers[t.ID] = nil
		s.mu.Unlock()
	}
	return nil
}

func isTemporary(err error) bool {
	causes := []error{engineclient.ErrUnavailable, blobfetch.ErrUnreachable, context.Canceled, context.DeadlineExceeded}
	return slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}
