package engineapi

import (
	"net/http"
	"slices"
	"strconv"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/access/admit"
	"github.com/miniswarm/miniswarm/internal/access/caller"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/image/imagestore"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/rewrite"
)

// These endpoints receive an image that a client pushes to the cluster: the client asks which blobs are missing,
// uploads them, and commits the image. The ledger records which blobs each deploy key (identified by its grant) has
// sent, so that a key cannot obtain another stack's image just by knowing its digests.

// pushes receives the blobs of images. A deploy key must also upload blobs that this manager already has for others.
type pushes struct{ ledger uploadLedger }

func (p *pushes) missing(c Manager, w http.ResponseWriter, r *http.Request, req api.Blobs) error {
	snap, err := readWithTimeout(r.Context(), c)
	if err != nil { // without a leader the upload would be in vain
		return err
	}
	return imageEndpoint(func(s *imagestore.Store, r *http.Request) (any, error) {
		missing, err := s.Missing(r.PathValue("id"), req.Blobs)
		if g := caller.Of(r.Context()).Grant; g != nil && err == nil && len(req.Blobs) > 0 {
			for _, b := range p.ledger.Unsent(snap, g, req.Blobs) {
				if !slices.Contains(missing, b) {
					missing = append(missing, b)
				}
			}
			err = admit.CheckImageQuota(snap, g, req.Blobs)
		}
		return api.Blobs{Blobs: missing}, err
	}).serve(c, w, r)
}

func (p *pushes) upload(c Manager, w http.ResponseWriter, r *http.Request) error {
	return imageEndpoint(func(s *imagestore.Store, r *http.Request) (any, error) {
		size, err := strconv.ParseInt(r.URL.Query().Get("size"), 10, 64)
		if err != nil {
			return nil, errBlobSize
		}
		b, g := cluster.Blob{Digest: r.PathValue("digest"), Size: size}, caller.Of(r.Context()).Grant
		if g == nil {
			return struct{}{}, uploadBlob(s, r, b)
		}
		snap, _, _ := c.Stale()
		return struct{}{}, p.ledger.Send(snap, g, b, func() error { return uploadBlob(s, r, b) })
	}).serve(c, w, r)
}

// ifSent passes on the request that commits a push. A deploy key must have sent each blob of the image, or have it in
// one of its stored images.
func (p *pushes) ifSent(f *forwarder, commit http.Handler) http.Handler {
	return handler(func(w http.ResponseWriter, r *http.Request) error {
		if restricted(r) {
			body, err := httpapi.ReadBody(r)
			if err == nil {
				err = p.checkSent(f, rewrite.WithBody(r, body))
			}
			if err != nil {
				return err
			}
			r = rewrite.WithBody(r, body)
		}
		commit.ServeHTTP(w, r)
		return nil
	})
}

func (p *pushes) checkSent(f *forwarder, r *http.Request) error {
	var req api.CommitRequest
	if err := httpapi.ReadJSON(r, &req); err != nil {
		return err
	}
	c, err := f.local.Control()
	if err != nil {
		return err
	}
	if c.Images() == nil {
		return errNoImages
	}
	snap, _, _ := c.Stale()
	g := caller.Of(r.Context()).Grant
	unsent := p.ledger.Unsent(snap, g, []cluster.Blob{req.Root})
	if len(unsent) == 0 {
		blobs, err := c.Images().Blobs(r.Context(), req.Root)
		if unsent = p.ledger.Unsent(snap, g, blobs); err != nil || len(unsent) == 0 {
			return err
		}
	}
	return apierror.KeyMayNot.Mark(apierror.New(http.StatusForbidden,
		"key %s has not sent blob %.80s of the image; push it again", g.Name, unsent[0].Digest))
}
