package replicastore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/opencontainers/go-digest"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/stack/projectmounts"
)

// This file fetches seeds. The id of a seed says where it comes from.

const (
	imageSeed = "image:" // followed by the image's id
	fileSeed  = "file:"  // followed by the upload's id
	emptySeed = "empty"  // for nocopy
	// labelSeedContainer is on the containers through which the engine copies an image's files. They never start.
	labelSeedContainer = "miniswarm.seed-container"
)

func isFileSeed(id string) bool { return strings.HasPrefix(id, fileSeed) }

// stagedSeed is unpacked beside the data, and waits for a task's start.
type stagedSeed struct {
	projectmounts.Seed
	taskID string
}

// fetch unpacks a seed into a temporary directory, and stores its listing.
func (v *replicaVolume) fetch(ctx context.Context, id, target string) (_ projectmounts.Seed, err error) {
	defer v.wake.Send()
	dir := v.temporary()
	kind, source, _ := strings.Cut(id, ":")
	switch {
	case id != emptySeed && digest.Digest(source).Validate() != nil: // a task can write the attribute
		err = fmt.Errorf("unknown seed %q", id)
	case kind+":" == imageSeed:
		err = v.copyFromImage(ctx, source, target, dir)
	default:
		if err = os.Mkdir(dir, 0o700); err == nil {
			err = v.store.cfg.Unpack(ctx, source, dir)
		}
	}
	if err != nil {
		return projectmounts.Seed{}, err
	}
	return projectmounts.NewSeed(id, dir)
}

// copyFromImage lets the engine fill a volume, so that owners and labels are exactly those of an anonymous one.
func (v *replicaVolume) copyFromImage(ctx context.Context, image, target, dir string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), copyTimeout) // an interrupted call leaves a container
	defer cancel()
	engine := v.store.cfg.Engine
	id, err := engine.Create(ctx, &engineclient.Container{
		Config: container.Config{
			Image: image, Entrypoint: []string{"none"}, Labels: map[string]string{labelSeedContainer: "true"},
		},
		Host: container.HostConfig{NetworkMode: "none", Mounts: []mount.Mount{{Type: mount.TypeVolume, Target: target}}},
	})
	if err != nil {
		return err
	}
	have, err := engine.Inspect(ctx, id)
	for _, m := range have.Mounts {
		if m.Destination == target {
			err = errors.Join(v.move(ctx, m.Source, dir), os.Mkdir(m.Source, 0o700))
		}
	}
	return errors.Join(err, engine.Remove(ctx, id))
}

// removeSeedContainers removes those that a crash has left.
func (s *Store) removeSeedContainers(ctx context.Context) error {
	left, err := s.cfg.Engine.List(ctx, labelSeedContainer, "true")
	for _, c := range left {
		if c.State == container.StateCreated && c.Labels[engineclient.LabelTaskID] == "" {
			_ = s.cfg.Engine.Remove(ctx, c.ID) // it only takes space
		}
	}
	return err
}

// listings returns the files of seeds. It fetches the seeds of data that has arrived or was adopted. The result is nil
// if that is no longer possible.
func (v *replicaVolume) listings(ctx context.Context, ids []string, target string) (all []api.Listing, err error) {
	for _, id := range ids {
		listing, ok := projectmounts.StoredListing(v.path(dataDir), id)
		if !ok {
			seed, err := v.fetch(ctx, id, target)
			if isTemporary(err) {
				return nil, err
			} else if err != nil {
				v.store.cfg.Log.Info("cannot compare volume with its initial files", "volume", v.name, "err", err)
				return nil, nil
			}
			listing = seed.Listing
		}
		all = append(all, listing)
	}
	return all, nil
}
