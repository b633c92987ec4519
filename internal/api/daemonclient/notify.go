package daemonclient

import (
	"context"

	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/internal/api"
)

// Notify sets the URL to which the cluster reports failures, or removes it if url is empty.
func Notify(ctx context.Context, cl client.APIClient, url string) (api.NotifyAnswer, error) {
	return call[api.NotifyAnswer](ctx, cl, api.Notify.Method(), api.Notify.Path(), api.NotifyRequest{URL: url}, "")
}
