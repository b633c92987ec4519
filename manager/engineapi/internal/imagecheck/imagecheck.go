// Package imagecheck looks up a service's image before the service is stored. It refuses an image that neither the
// cluster, its registry nor any node has, pins tags to digests (digest.go), and finds the volumes that an image
// declares (volumes.go). Before a drain, it makes other nodes pull the images that they will need (drain.go).
package imagecheck

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/image/imagestore"
	"github.com/miniswarm/miniswarm/internal/image/registryerror"
	"github.com/miniswarm/miniswarm/internal/image/storedimages"
	"github.com/miniswarm/miniswarm/internal/stream/nodecall"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/localengine"
)

const (
	// imageCheckTimeout limits the search for an image. An image that is not known to be missing is accepted: the
	// orchestrator stops no replica before its replacement has the image.
	imageCheckTimeout = 4 * time.Second
	// imageQueries is how many nodes are asked for an image at a time.
	imageQueries = 32
)

// Manager is what the checks need of the leader.
type Manager interface {
	// Stale returns this manager's state without waiting for a quorum.
	Stale() (snap *cluster.Snapshot, age time.Duration, known bool)
	// Dial opens a stream to a node's agent.
	Dial(ctx context.Context, nodeID string) (net.Conn, error)
	// Images returns nil if this manager stores no images.
	Images() *imagestore.Store
}

// Checker queries registries through the local engine.
type Checker struct {
	engine *localengine.Engine
	logger *slog.Logger
}

// New returns a Checker that logs failed digest lookups to logger.
func New(engine *localengine.Engine, logger *slog.Logger) *Checker {
	return &Checker{engine: engine, logger: logger}
}

// Login has the credentials with which an image in a private registry is checked.
type Login struct {
	Auth string
	// Uncertain means that nodes may pull with other credentials, so a denial proves nothing.
	Uncertain bool
}

// CheckChange refuses to update a service to an image that no node can get. old is nil for a new service, which is
// refused only if it has a schedule: other services show the failure at once, by their tasks.
func (ch *Checker) CheckChange(
	ctx context.Context, c Manager, old *cluster.Service, spec swarm.ServiceSpec, login Login,
) error {
	if old == nil && spec.Labels[cluster.LabelSchedule] != "" {
		return ch.RefuseMissing(ctx, c, ImageOf(spec), login)
	}
	if old == nil || ImageOf(old.Spec) == ImageOf(spec) {
		return nil
	}
	login.Auth = cmp.Or(login.Auth, old.RegistryAuth)
	return ch.RefuseMissing(ctx, c, ImageOf(spec), login)
}

// ImageOf returns the image of a service, or "" if it runs no container.
func ImageOf(spec swarm.ServiceSpec) string {
	if c := spec.TaskTemplate.ContainerSpec; c != nil {
		return c.Image
	}
	return ""
}

// RefuseMissing returns an error if no node has the image, and its registry lacks it or denies access.
func (ch *Checker) RefuseMissing(ctx context.Context, c Manager, image string, login Login) error {
	tagged, ok := unpinned(image)
	if !ok {
		return nil // the client got the digest from the registry, and registries limit their requests
	}
	snap, _, _ := c.Stale()
	if stored, _ := storedimages.Find(snap, image); stored != nil {
		return nil
	}
	if storedimages.Internal(image) {
		return storedimages.NotStored(http.StatusUnprocessableEntity, image)
	}
	ctx, cancel := context.WithTimeout(ctx, imageCheckTimeout)
	defer cancel()
	_, err := ch.engine.ImageDigest(ctx, tagged, login.Auth)
	switch {
	case registryerror.IsNotFound(err) && allNodesReport(ctx, c, image, imageIsMissing):
		return apierror.New(http.StatusUnprocessableEntity,
			"image %s is neither in its registry nor on any node; check its name and tag, or push it first", image)
	case registryerror.IsDenied(err) && !login.Uncertain && allNodesReport(ctx, c, image, imageIsMissing):
		return apierror.New(http.StatusUnprocessableEntity,
			"image %s does not exist or needs a login: its registry denies access, and no node has it; "+
				"check its name, or run 'docker login' and add --with-registry-auth", image)
	}
	return nil
}

// OnAllNodes reports whether every node that is up has the image.
func OnAllNodes(ctx context.Context, c Manager, image string) bool {
	ctx, cancel := context.WithTimeout(ctx, imageCheckTimeout)
	defer cancel()
	return allNodesReport(ctx, c, image, imageIsThere)
}

// imageResponse is what a node says about an image.
type imageResponse struct{ Missing bool }

var imageIsThere, imageIsMissing = imageResponse{}, imageResponse{Missing: true}

// allNodesReport reports whether every node that is up gives that response. People also build images on a node or load
// them there.
func allNodesReport(ctx context.Context, c Manager, image string, want imageResponse) bool {
	snap, _, _ := c.Stale()
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(imageQueries)
	for n := range snap.Nodes() {
		if n.Status.State == swarm.NodeStateDown {
			continue
		}
		g.Go(func() error {
			path := "/image?name=" + url.QueryEscape(image)
			response, err := nodecall.Ask[imageResponse](ctx, c.Dial, n.ID, http.MethodGet, path, nil)
			if err != nil || response == want {
				return err
			}
			return errors.New("the node gives the other answer")
		})
	}
	return g.Wait() == nil
}
