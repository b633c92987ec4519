package docker

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/image/blobfetch"
	"github.com/miniswarm/miniswarm/internal/image/imageref"
)

// pullRetryPeriod is how long after its first failure a pull is repeated.
const pullRetryPeriod = 10 * time.Second

// errPullFailedHere marks a failed pull that may succeed on another node.
var errPullFailedHere = errors.New(statuscode.PullFailed.Text())

// fetchWithRetries pulls an image that the node lacks, and outlasts a short outage of the registry.
func (im *Images) fetchWithRetries(ctx context.Context, key pullKey) error {
	err := im.fetch(ctx, key, 0)
	if strings.HasPrefix(key.ref, cluster.ImageHost+"/") {
		return err // a task waits for the image store without a limit, and shows why
	}
	pauses := retry.Pauses{Min: time.Second, Max: 4 * time.Second}
	for end := time.Now().Add(pullRetryPeriod); isTransientPullError(err) && time.Now().Before(end); {
		if !retry.Sleep(ctx, min(pauses.Next(), time.Until(end))) {
			return context.Cause(ctx)
		}
		err = im.fetch(ctx, key, 0)
	}
	return err
}

func isTransientPullError(err error) bool {
	return imageref.IsTransient(err) && !errors.Is(err, engineclient.ErrUnavailable)
}

// failsEverywhere reports whether the error is about the image, its credentials or the image store.
func failsEverywhere(err error) bool {
	return imageref.IsFinal(err) || errors.Is(err, blobfetch.ErrMissing) ||
		errors.Is(err, blobfetch.ErrDamaged) || errors.Is(err, blobfetch.ErrUnreachable)
}
