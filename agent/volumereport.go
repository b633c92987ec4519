package agent

import (
	"context"
	"slices"

	"github.com/docker/docker/api/types/mount"

	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/volume/volumereport"
)

// reportingEngine tells the leader of the volumes that a task's container has created, before the task goes on. So the
// cluster knows every volume to which a task may have written, even if the node dies the next moment.
type reportingEngine struct {
	engineclient.Engine
	volumes *volumereport.Tracker
}

// Create implements engineclient.Engine.
func (e reportingEngine) Create(ctx context.Context, c *engineclient.Container) (string, error) {
	id, err := e.Engine.Create(ctx, c)
	named := func(m mount.Mount) bool { return m.Type == mount.TypeVolume && m.Source != "" }
	if err == nil && slices.ContainsFunc(c.Host.Mounts, named) {
		_ = e.volumes.Refresh(ctx) // the engine's event makes the tracker try again
	}
	return id, err
}
