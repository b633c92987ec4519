package composehost

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"strconv"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/stack/takeover"
)

// addDetails adds what a takeover compares with the stack. The engine lists written files only until the deadline.
func (h Host) addDetails(ctx context.Context, c *api.ComposeContainer, copied []string, deadline time.Time) error {
	have, err := h.Engine.Inspect(ctx, c.ID)
	if err != nil {
		return err
	}
	d := &api.ComposeDetails{Ports: declaredPorts(have.HostConfig), FailedCheck: failedCheck(have.State)}
	d.Files, d.EnvFiles = splitList(have.Config.Labels[labelFiles]), splitList(have.Config.Labels[labelEnvFiles])
	d.Config = api.ComposeConfig{
		Env: have.Config.Env, Entrypoint: have.Config.Entrypoint, Cmd: have.Config.Cmd,
		Healthcheck: *cmp.Or(have.Config.Healthcheck, &container.HealthConfig{}),
	}
	image, err := h.Engine.InspectImage(ctx, have.Image)
	if err != nil && !cerrdefs.IsNotFound(err) {
		return fmt.Errorf("inspect its image: %w", err)
	}
	tagged, _ := h.Engine.InspectImage(ctx, have.Config.Image) // it may have been removed
	d.HasLostTag = tagged.ID != have.Image
	if own := image.Config; own != nil {
		d.ImageConfig = api.ComposeConfig{
			Env: own.Env, Entrypoint: own.Entrypoint, Cmd: own.Cmd,
			Healthcheck: *cmp.Or(own.Healthcheck, &container.HealthConfig{}),
		}
	}

	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	changes, err := h.Engine.Changes(ctx, c.ID)
	if err != nil {
		d.WrittenError = err.Error()
	}
	d.Written, c.Details = takeover.WrittenDirectories(changes, append(mountPoints(have), copied...)), d
	return nil
}

// failedCheck reads the last result too, because the engine calls a paused container unhealthy.
func failedCheck(s *container.State) *container.HealthcheckResult {
	if !s.Running || s.Health == nil || s.Health.Status == container.Healthy || len(s.Health.Log) == 0 {
		return nil
	}
	if last := s.Health.Log[len(s.Health.Log)-1]; last.ExitCode != 0 {
		return last
	}
	return nil
}

func declaredPorts(c *container.HostConfig) (ports []swarm.PortConfig) {
	for target, bindings := range c.PortBindings {
		for _, b := range bindings {
			address, _ := cluster.ParseHostAddress(b.HostIP)      // an invalid one stands for all
			published, _ := strconv.ParseUint(b.HostPort, 10, 16) // 0 if the engine chooses it
			ports = append(ports, cluster.WithHostAddress(swarm.PortConfig{
				PublishedPort: uint32(published), TargetPort: uint32(target.Int()),
				Protocol: swarm.PortConfigProtocol(target.Proto()),
			}, address))
		}
	}
	return ports
}

func mountPoints(c container.InspectResponse) (targets []string) {
	for _, m := range c.Mounts {
		targets = append(targets, path.Clean(m.Destination))
	}
	for target := range c.HostConfig.Tmpfs {
		targets = append(targets, path.Clean(target))
	}
	return targets
}
