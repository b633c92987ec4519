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
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/image/imageref"
	"github.com/miniswarm/miniswarm/internal/image/imagestore"
	"github.com/miniswarm/miniswarm/internal/image/storedimages"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/stream/nodecall"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/localengine"
)

const (
	// imageCheckTimeout limits the search for an image. An image that is not known to be missing is accepted: the
	// orchestrator stops no replica before its replacement has the image.
	imageCheckTimeout = 4 * time.Second
	// imageWarningTimeout is shorter, because scaling must not wait for a node that has just failed.
	imageWarningTimeout = time.Second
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

// RefuseHidden returns an error if a name stands for a pushed image, and for another one in its registry. Either may be
// the newer one. old is the service that is updated, or nil.
func (ch *Checker) RefuseHidden(ctx context.Context, c Manager, old *cluster.Service, image, auth string) error {
	snap, _, _ := c.Stale()
	old = cmp.Or(old, &cluster.Service{})
	stored, name := storedimages.Hiding(snap, image)
	if stored == nil || image == ImageOf(old.Spec) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, imageCheckTimeout)
	defer cancel()
	digest, err := ch.engine.ImageDigest(ctx, name, cmp.Or(auth, old.RegistryAuth))
	if err != nil || digest == stored.ID || slices.Contains(stored.RegistryDigests, digest) {
		return nil // a push must also work while the registry is unreachable
	}
	own, _, _ := strings.Cut(cluster.KeptRef(name, stored.ID), "@")
	return apierror.New(http.StatusUnprocessableEntity, "image %s was pushed to the cluster, but its registry has "+
		"another one of that name; to use the registry's, run 'miniswarm image rm %[1]s' and try again; "+
		"to use the pushed one, write the image as %s", name, own)
}

// WarnOfLocal names the cure if a service gets new replicas, and only some nodes can have its image. old may be nil.
func (ch *Checker) WarnOfLocal(
	ctx context.Context, c Manager, old *cluster.Service, spec swarm.ServiceSpec, auth string,
) []string {
	old = cmp.Or(old, &cluster.Service{})
	image, ok := unpinned(ImageOf(spec))
	if !ok || ImageOf(old.Spec) == ImageOf(spec) && settings.Replicas(&spec) <= settings.Replicas(&old.Spec) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, imageWarningTimeout)
	defer cancel()
	if !errors.Is(askNodes(ctx, c, image, imageIsThere), errOtherAnswer) ||
		!errors.Is(askNodes(ctx, c, image, imageIsMissing), errOtherAnswer) {
		return nil
	}
	if _, err := ch.engine.ImageDigest(ctx, image, cmp.Or(auth, old.RegistryAuth)); err == nil {
		return nil
	}
	return []string{"only some nodes have image " + image + ", and its registry did not return it. " +
		advice.PushImage}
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
		return ch.RefuseHidden(ctx, c, nil, image, login.Auth)
	}
	if storedimages.Internal(image) {
		return storedimages.NotStored(http.StatusUnprocessableEntity, image)
	}
	ctx, cancel := context.WithTimeout(ctx, imageCheckTimeout)
	defer cancel()
	_, err := ch.engine.ImageDigest(ctx, tagged, login.Auth)
	switch {
	case imageref.IsNotFound(err) && askNodes(ctx, c, image, imageIsMissing) == nil:
		return apierror.New(http.StatusUnprocessableEntity,
			"image %s is neither in its registry nor on any node; check its name and tag, or push it first", image)
	case imageref.IsDenied(err) && !login.Uncertain && askNodes(ctx, c, image, imageIsMissing) == nil:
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
	return askNodes(ctx, c, image, imageIsThere) == nil
}

// imageResponse is what a node says about an image.
type imageResponse struct{ Missing bool }

var imageIsThere, imageIsMissing = imageResponse{}, imageResponse{Missing: true}

var errOtherAnswer = errors.New("a node gives the other answer")

// askNodes returns nil if every node that is up gives that response. People also build images on a node or load them
// there.
func askNodes(ctx context.Context, c Manager, image string, want imageResponse) error {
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
			return errOtherAnswer
		})
	}
	return g.Wait()
}
