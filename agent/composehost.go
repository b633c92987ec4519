package agent

import (
	"context"
	"path/filepath"

	"github.com/docker/docker/api/types/container"

	"github.com/miniswarm/miniswarm/agent/docker"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/stack/composehost"
)

const takeoversDir = "takeovers"

// newComposeHost returns nil on a node without replica volumes.
func (a *Agent) newComposeHost() *composehost.Host {
	if a.worker.replicas == nil {
		return nil
	}
	return &composehost.Host{
		Engine: engineclient.CopyEngine{Adapter: a.cfg.VolumeCopies}, Replicas: a.worker.replicas,
		ReportRoutes: a.describer.ask,
		Records:      &composehost.Records{Dir: filepath.Join(a.cfg.StateDir, takeoversDir)},
	}
}

// tellComposeHost adds [composehost.Host.BeforeTask] to the start of a stack's task.
func (w *worker) tellComposeHost(ctl *docker.Controller, t *cluster.Task) {
	stack, next := t.ServiceAnnotations.Labels[cluster.LabelStack], ctl.BeforeStart
	if w.compose == nil || stack == "" {
		return
	}
	ctl.BeforeStart = func(ctx context.Context, have container.InspectResponse) error {
		if err := w.compose.BeforeTask(ctx, stack, have); err != nil || next == nil {
			return err
		}
		return next(ctx, have)
	}
}
