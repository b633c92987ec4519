package volumecopy

import (
	"context"
	"errors"
	"net/http"

	"github.com/miniswarm/miniswarm/internal/stream/nodecall"
)

// PathPull is where a node takes an [Image]. It responds with 204 when it has the image, and 422 if it cannot get it.
const PathPull = "/pull-image"

// Image is an image with the credentials of its service.
type Image struct{ Name, Auth string }

// PullImage makes a node get an image as it would for a task.
func (c Client) PullImage(ctx context.Context, node string, image Image) error {
	response, err := nodecall.Open(ctx, c.Dial, node, http.MethodPost, PathPull, image)
	if refusal, ok := errors.AsType[*nodecall.StatusError](err); ok && refusal.Code == http.StatusUnprocessableEntity {
		return &Refusal{Node: node, Code: Failed, Message: refusal.Reason}
	} else if err != nil {
		return err
	}
	return response.Close()
}
