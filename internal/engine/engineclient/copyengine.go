package engineclient

import (
	"context"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/volume"
	"github.com/docker/docker/client"
)

// CopyEngine adds the calls that copying volumes needs to an adapter. Their errors are as those of [Engine].
type CopyEngine struct{ *Adapter }

// Address returns the engine's address for [Open].
func (e CopyEngine) Address() string { return e.base.DaemonHost() }

// InspectVolume returns a volume, or ErrNotFound.
func (e CopyEngine) InspectVolume(ctx context.Context, name string) (volume.Volume, error) {
	return call(ctx, e.Adapter, func(cli *client.Client) (volume.Volume, error) { return cli.VolumeInspect(ctx, name) })
}

// CreateVolume creates a local volume. It returns an existing one as it is.
func (e CopyEngine) CreateVolume(ctx context.Context, name string, labels map[string]string) (volume.Volume, error) {
	return call(ctx, e.Adapter, func(cli *client.Client) (volume.Volume, error) {
		return cli.VolumeCreate(ctx, volume.CreateOptions{Name: name, Driver: "local", Labels: labels})
	})
}

// CreateVolumeWithOptions is CreateVolume with options for the local driver.
func (e CopyEngine) CreateVolumeWithOptions(ctx context.Context, name string, labels, options map[string]string) error {
	return e.do(ctx, func(cli *client.Client) error {
		_, err := cli.VolumeCreate(ctx,
			volume.CreateOptions{Name: name, Driver: "local", Labels: labels, DriverOpts: options})
		return err
	})
}

// DeleteVolume removes a volume, if it exists. It returns ErrConflict if a container has it.
func (e CopyEngine) DeleteVolume(ctx context.Context, name string) error {
	err := e.do(ctx, func(cli *client.Client) error { return cli.VolumeRemove(ctx, name, false) })
	if cerrdefs.IsNotFound(err) {
		return nil
	}
	return err
}

// ImageVolumes returns the paths that an image declares as a VOLUME.
func (e CopyEngine) ImageVolumes(ctx context.Context, ref string) ([]string, error) {
	return ImageVolumes(ctx, e.Adapter, ref)
}

// Pause freezes the processes of a container.
func (e CopyEngine) Pause(ctx context.Context, id string) error {
	return e.do(ctx, func(cli *client.Client) error { return cli.ContainerPause(ctx, id) })
}

// Unpause undoes Pause. It fails for a container that is not paused.
func (e CopyEngine) Unpause(ctx context.Context, id string) error {
	return e.do(ctx, func(cli *client.Client) error { return cli.ContainerUnpause(ctx, id) })
}

// MountsAndUnpauses works like Events for volumes that are mounted and containers that resume.
func (e CopyEngine) MountsAndUnpauses(ctx context.Context, opened func(), each func(events.Message)) error {
	return e.follow(ctx, filters.NewArgs(filters.Arg("event", string(events.ActionMount)),
		filters.Arg("event", string(events.ActionUnPause))), opened, each)
}
