package engineclient

import (
	"context"
	"maps"
	"slices"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/image"
	"github.com/docker/docker/api/types/volume"
	"github.com/docker/docker/client"
)

// NamedVolumes lists the volumes of the local driver. Engines cannot leave out the anonymous ones.
func (a *Adapter) NamedVolumes(ctx context.Context) ([]*volume.Volume, error) {
	list, err := call(ctx, a, func(cli *client.Client) (volume.ListResponse, error) {
		return cli.VolumeList(ctx, volume.ListOptions{Filters: filters.NewArgs(filters.Arg("driver", "local"))})
	})
	return list.Volumes, err
}

// ImageVolumes returns the paths that an image declares as a VOLUME.
func ImageVolumes(ctx context.Context, a *Adapter, ref string) ([]string, error) {
	im, err := call(ctx, a, func(cli *client.Client) (image.InspectResponse, error) {
		return cli.ImageInspect(ctx, ref)
	})
	if err != nil || im.Config == nil {
		return nil, err
	}
	return slices.Collect(maps.Keys(im.Config.Volumes)), nil
}

// AllContainers lists all containers, running or not, including those that other programs created.
func (a *Adapter) AllContainers(ctx context.Context) ([]container.Summary, error) {
	return call(ctx, a, func(cli *client.Client) ([]container.Summary, error) {
		return cli.ContainerList(ctx, container.ListOptions{All: true})
	})
}

// VolumeEvents works like [Engine.Events] for volumes that are created, mounted, unmounted or removed.
func (a *Adapter) VolumeEvents(ctx context.Context, opened, each func()) error {
	f := filters.NewArgs(filters.Arg("type", string(events.VolumeEventType)))
	return a.follow(ctx, f, opened, func(events.Message) { each() })
}
