package engineclient

import (
	"context"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/image"
	"github.com/docker/docker/api/types/network"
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
	return e.SetRestartPolicy(ctx, id, container.RestartPolicy{Name: container.RestartPolicyDisabled})
}

// SetRestartPolicy changes a container's restart policy.
func (e CopyEngine) SetRestartPolicy(ctx context.Context, id string, policy container.RestartPolicy) error {
	return e.do(ctx, func(cli *client.Client) error {
		_, err := cli.ContainerUpdate(ctx, id, container.UpdateConfig{RestartPolicy: policy})
		return err
	})
}

// Reconnect attaches a stopped container to a network that has replaced one of the same name.
func (e CopyEngine) Reconnect(ctx context.Context, name, id string, endpoint network.EndpointSettings) error {
	if err := e.Disconnect(ctx, name, id); err != nil {
		return err
	}
	return e.do(ctx, func(cli *client.Client) error { return cli.NetworkConnect(ctx, name, id, &endpoint) })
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
