package cmdenv

import (
	"context"
	"io"
	"iter"
	"net/http"

	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/study/recording"
)

// FollowCluster yields a frame, a snapshot of the state, as the cluster at --host changes. follow is [recording.Follow]
// or a variant of it.
func FollowCluster(
	ctx context.Context, c *cli.Context, follow func(context.Context, recording.Opener) iter.Seq2[simulate.Frame, error],
) iter.Seq2[simulate.Frame, error] {
	return func(yield func(simulate.Frame, error) bool) {
		cl, err := NewClient(c)
		if err != nil {
			yield(simulate.Frame{}, err)
			return
		}
		defer cl.Close()
		follow(ctx, func(ctx context.Context, path string, h http.Header) (io.ReadCloser, error) {
			return daemonclient.Open(ctx, cl, http.MethodGet, path, h, nil)
		})(yield)
	}
}

// CurrentFrame returns the cluster as its leader sees it now.
func CurrentFrame(c *cli.Context) (simulate.Frame, error) {
	for f, err := range FollowCluster(c.Context, c, recording.Follow) {
		return f, WithAdvice(err, c)
	}
	return simulate.Frame{}, c.Context.Err()
}
