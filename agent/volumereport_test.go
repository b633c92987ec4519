package agent

import (
	"context"
	"slices"
	"sync"
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/volume"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/volume/volumereport"
)

// volumeEngine creates the volumes of containers, and has no events.
type volumeEngine struct {
	engineclient.Engine
	mu      sync.Mutex
	volumes []*volume.Volume
}

func (e *volumeEngine) Create(_ context.Context, c *engineclient.Container) (string, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.volumes = append(e.volumes, &volume.Volume{Name: c.Host.Mounts[0].Source, Driver: "local"})
	return "id", nil
}

func (e *volumeEngine) NamedVolumes(context.Context) ([]*volume.Volume, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Clone(e.volumes), nil
}

func (*volumeEngine) AllContainers(context.Context) ([]container.Summary, error) { return nil, nil }

func (*volumeEngine) VolumeEvents(ctx context.Context, _, _ func()) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestFirstHelloHasTheVolumes(t *testing.T) {
	withWorld(t, func(w *world) {
		w.stop()
		m := w.manager("a")
		before := len(m.heard().hellos)
		w.config.VolumeList = &volumeEngine{volumes: []*volume.Volume{{Name: "db", Driver: "local"}}}
		w.start()
		if got := cluster.VolumesOf(m.heard().hellos[before].Description); len(got) != 1 || got[0].Name != "db" {
			t.Errorf("the first hello has the volumes %v", got)
		}
	})
}

func TestVolumeIsReportedBeforeItsContainerCanStart(t *testing.T) {
	e, told := &volumeEngine{}, false
	c := &engineclient.Container{Host: container.HostConfig{Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: "db"}}}}
	_, err := reportingEngine{e, volumereport.NewTracker(e, func() { told = true })}.Create(t.Context(), c)
	if err != nil || !told {
		t.Errorf("told: %v, error: %v", told, err)
	}
}
