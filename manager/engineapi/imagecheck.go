package engineapi

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/objects"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/image/registryerror"
	"github.com/miniswarm/miniswarm/internal/image/storedimages"
	"github.com/miniswarm/miniswarm/internal/stream/nodecall"
)

const (
	// imageCheckTimeout limits the search for an image. An image that is not known to be missing is accepted: the
	// orchestrator stops no replica before its replacement has the image.
	imageCheckTimeout = 4 * time.Second
	// imageQueries is how many nodes are asked for an image at a time.
	imageQueries = 32
)

// checkImage answers GET /miniswarm/images/check: 422 if the image is known to be missing, otherwise 204. With
// on-all-nodes=true, it answers 204 only if every node that is up has the image. The parameter service names the
// service whose stored login applies, and is empty for a new service.
func (s *Server) checkImage(c Manager, w http.ResponseWriter, r *http.Request) error {
	image := r.URL.Query().Get("image")
	if image == "" {
		return apierror.BadRequest("the parameter image is missing")
	}
	if r.URL.Query().Get("on-all-nodes") == "true" {
		ctx, cancel := context.WithTimeout(r.Context(), imageCheckTimeout)
		defer cancel()
		if !s.allNodesSay(ctx, c, image, imageIsThere) {
			return apierror.New(http.StatusUnprocessableEntity, "image %s is not on every node", image)
		}
	} else if err := s.refuseMissingImage(r.Context(), c, image, loginForCheck(c, r, image)); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// pullLogin is the registry login with which an image is checked.
type pullLogin struct {
	auth string
	// uncertain means that nodes may pull with another login, so a denial proves nothing.
	uncertain bool
}

// loginForCheck returns the request's login, or else that of the service it names. Clients before 0.6 name none.
func loginForCheck(c Manager, r *http.Request, image string) pullLogin {
	query := r.URL.Query()
	login := pullLogin{auth: r.Header.Get(headerRegistryAuth), uncertain: !query.Has("service")}
	if ref := query.Get("service"); ref != "" && login.auth == "" {
		if svc := withUsableLogin(r.Context(), serviceBeforeUpdate(c, ref), image); svc != nil {
			login.auth = svc.RegistryAuth
		}
	}
	return login
}

// serviceBeforeUpdate returns the service that an update is about, nil if there is none. The update itself then
// reports the error.
func serviceBeforeUpdate(c Manager, ref string) *cluster.Service {
	snap, _, _ := c.Stale() // the leader has every service that a client can know of
	svc, _ := objects.Find[*cluster.Service](snap, cluster.KindService, ref)
	return svc
}

// checkNewImage refuses to update a service to an image that no node can get. old is nil for a new service, which is
// refused only if it has a schedule: other services show the fault at once, by their tasks.
func (s *Server) checkNewImage(
	ctx context.Context, c Manager, old *cluster.Service, spec swarm.ServiceSpec, login pullLogin,
) error {
	if old == nil && spec.Labels[cluster.LabelSchedule] != "" {
		return s.refuseMissingImage(ctx, c, imageOf(spec), login)
	}
	if old == nil || imageOf(old.Spec) == imageOf(spec) {
		return nil
	}
	login.auth = cmp.Or(login.auth, old.RegistryAuth)
	return s.refuseMissingImage(ctx, c, imageOf(spec), login)
}

func imageOf(spec swarm.ServiceSpec) string {
	if c := spec.TaskTemplate.ContainerSpec; c != nil {
		return c.Image
	}
	return ""
}

// refuseMissingImage returns an error if no node has the image, and its registry lacks it or denies access.
func (s *Server) refuseMissingImage(ctx context.Context, c Manager, image string, login pullLogin) error {
	tagged, ok := unpinned(image)
	if !ok {
		return nil // the client got the digest from the registry, and registries limit their requests
	}
	snap, _, _ := c.Stale()
	if kept, _ := storedimages.Find(snap, image); kept != nil {
		return nil
	}
	if storedimages.Internal(image) {
		return storedimages.NotStored(http.StatusUnprocessableEntity, image)
	}
	ctx, cancel := context.WithTimeout(ctx, imageCheckTimeout)
	defer cancel()
	_, err := s.engine.ImageDigest(ctx, tagged, login.auth)
	switch {
	case registryerror.IsNotFound(err) && s.allNodesSay(ctx, c, image, imageIsMissing):
		return apierror.New(http.StatusUnprocessableEntity,
			"image %s is neither in its registry nor on any node; check its name and tag, or push it first", image)
	case registryerror.IsDenied(err) && !login.uncertain && s.allNodesSay(ctx, c, image, imageIsMissing):
		return apierror.New(http.StatusUnprocessableEntity,
			"image %s does not exist or needs a login: its registry denies access, and no node has it; "+
				"check its name, or run 'docker login' and add --with-registry-auth", image)
	}
	return nil
}

// imageAnswer is what a node says about an image.
type imageAnswer struct{ Missing bool }

var imageIsThere, imageIsMissing = imageAnswer{}, imageAnswer{Missing: true}

// allNodesSay reports whether every node that is up gives that answer. People also build images on a node or load them
// there.
func (s *Server) allNodesSay(ctx context.Context, c Manager, image string, want imageAnswer) bool {
	snap, _, _ := c.Stale()
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(imageQueries)
	for n := range snap.Nodes() {
		if n.Status.State == swarm.NodeStateDown {
			continue
		}
		g.Go(func() error {
			path := "/image?name=" + url.QueryEscape(image)
			answer, err := nodecall.Ask[imageAnswer](ctx, c.Dial, n.ID, http.MethodGet, path, nil)
			if err != nil || answer == want {
				return err
			}
			return errors.New("the node gives the other answer")
		})
	}
	return g.Wait() == nil
}
