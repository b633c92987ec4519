package engineclient

import (
	"context"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/image"
	"github.com/docker/docker/client"
)

// This file has the calls that only a takeover from Docker Compose needs.

// ContainersWith returns all containers that have a label, with any value.
func (e CopyEngine) ContainersWith(ctx context.Context, label string) ([]container.Summary, error) {
	return call(ctx, e.Adapter, func(cli *client.Client) ([]container.Summary, error) {
		return cli.ContainerList(ctx, container.ListOptions{All: true, Filters: filters.NewArgs(filters.Arg("label", label))})
	})
}

// DisableRestart turns off a container's restart policy.
func (e CopyEngine) DisableRestart(ctx context.Context, id string) error {
	return e.do(ctx, func(cli *client.Client) error {
		never := container.RestartPolicy{Name: container.RestartPolicyDisabled}
		_, err := cli.ContainerUpdate(ctx, id, container.UpdateConfig{RestartPolicy: never})
		return err
	})
}

// ImageDigests returns the references by which registries know an image, as REPOSITORY@DIGEST.
func (e CopyEngine) ImageDigests(ctx context.Context, id string) ([]string, error) {
	found, err := e.InspectImage(ctx, id)
	return found.RepoDigests, err
}

// InspectImage describes an image.
func (e CopyEngine) InspectImage(ctx context.Context, id string) (image.InspectResponse, error) {
	return call(ctx, e.Adapter, func(cli *client.Client) (image.InspectResponse, error) {
		return cli.ImageInspect(ctx, id)
	})
}

// Changes lists the files in which a container differs from its image.
func (e CopyEngine) Changes(ctx context.Context, id string) ([]container.FilesystemChange, error) {
	return call(ctx, e.Adapter, func(cli *client.Client) ([]container.FilesystemChange, error) {
		return cli.ContainerDiff(ctx, id)
	})
}
