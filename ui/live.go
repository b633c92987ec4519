package ui

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/internal/study/recording"
)

// Live is the connection to a manager of a real cluster.
type Live struct {
	Client client.APIClient
	// Open sends a GET request that Client has no method for.
	Open func(ctx context.Context, path string, header http.Header) (io.ReadCloser, error)
	// AllowChanges lets the page change nodes and services.
	AllowChanges bool
}

// follow adds the cluster's frames to src until ctx ends.
func (l *Live) follow(ctx context.Context, src *source) {
	for frame, err := range recording.Follow(ctx, l.Open) {
		if err == nil {
			src.observe(frame)
			continue
		}
		src.update(func() {
			src.status.Problem = "The map may be outdated. Trying to reach the leader again: " + plainText(err)
		})
	}
}

// dockerPrefix matches what Docker's API and client put before the cause of an error.
var dockerPrefix = regexp.MustCompile(`Error response from daemon: |rpc error: code = \w+ desc = |` +
	`error from daemon in stream: |Error grabbing logs: |` +
	`warning: incomplete log stream\. some logs could not be retrieved for the following reasons: `)

var plainWords = strings.NewReplacer(
	"update out of sequence", "another change came first, so this one was not made; try again",
	context.DeadlineExceeded.Error(), "no answer in time")

// plainText returns an error as the page shows it.
func plainText(err error) string {
	return strings.TrimSpace(plainWords.Replace(dockerPrefix.ReplaceAllString(err.Error(), "")))
}

// apply makes a change in the cluster. It edits specs as the leader has them, because those in frames are masked.
func (l *Live) apply(ctx context.Context, c *change) (err error) {
	switch {
	case c.editNode != nil:
		var n swarm.Node
		if n, _, err = l.Client.NodeInspectWithRaw(ctx, c.nodeID); err == nil {
			c.editNode(&n.Spec)
			err = l.Client.NodeUpdate(ctx, n.ID, n.Version, n.Spec)
		}
	case c.editService != nil:
		var s swarm.Service
		if s, _, err = l.Client.ServiceInspectWithRaw(ctx, c.serviceID, swarm.ServiceInspectOptions{}); err == nil {
			c.editService(&s.Spec)
			opts := swarm.ServiceUpdateOptions{QueryRegistry: c.kind == "update"}
			_, err = l.Client.ServiceUpdate(ctx, s.ID, s.Version, s.Spec, opts)
		}
	case c.create != nil:
		_, err = l.Client.ServiceCreate(ctx, *c.create, swarm.ServiceCreateOptions{QueryRegistry: true})
	case c.kind == "remove":
		err = l.Client.ServiceRemove(ctx, c.serviceID)
	default:
		return fmt.Errorf(`the cluster was not changed: this change (%s) can only be simulated; `+
			`choose "Do it in a sandbox"`, c.title)
	}
	if err != nil {
		return fmt.Errorf("the cluster did not confirm the change (%s): %w", c.title, err)
	}
	return nil
}
