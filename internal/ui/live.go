//go:build !js

package ui

import (
	"context"
	"fmt"
	"io"
	"math"
	"net/http"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
)

// maxRecordingBytes is unlimited, because maxSteps bounds the memory. The browser build has a limit (live_js.go).
const maxRecordingBytes = math.MaxInt64

// changeTimeout is shorter than the page's limit for a request, so that the page gets the reason.
const changeTimeout = 30 * time.Second

// Live is the connection to a manager of a real cluster.
type Live struct {
	Client client.APIClient
	// Open sends a GET request that Client has no method for.
	Open func(ctx context.Context, path string, header http.Header) (io.ReadCloser, error)
	// AllowChanges lets the page change nodes and services.
	AllowChanges bool
}

// apply makes a change in the cluster. It edits specs as the leader has them, because the web UI's own copies have
// their private values masked.
func (l *Live) apply(ctx context.Context, c *change) (err error) {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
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
			`choose "Apply in a sandbox"`, c.title)
	}
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("the cluster did not confirm the change (%s) within %v; it may still take effect, "+
			"so check the timeline before you try again", c.title, changeTimeout)
	} else if err != nil {
		return fmt.Errorf("the cluster did not confirm the change (%s): %w", c.title, err)
	}
	return nil
}
