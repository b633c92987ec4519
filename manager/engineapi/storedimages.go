package engineapi

import (
	"compress/gzip"
	"context"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/registry"
	"github.com/docker/docker/api/types/swarm"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/access/admit"
	"github.com/miniswarm/miniswarm/internal/access/caller"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/image/imagestore"
	"github.com/miniswarm/miniswarm/internal/image/storedimages"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/imagecheck"
)

// These endpoints serve the images that the managers store in place of a registry. A client uploads an image's blobs,
// and the leader then commits it. A grant is the permissions of a deploy key or read-only key; an administrator has
// none.

var (
	errNoImages = apierror.Unavailable("this manager does not store images")
	errBlobSize = apierror.BadRequest("the parameter size must be the blob's number of bytes")
)

// imageEndpoint is an endpoint that uses this manager's image store, and returns its response.
type imageEndpoint func(*imagestore.Store, *http.Request) (any, error)

func (e imageEndpoint) serve(c Manager, w http.ResponseWriter, r *http.Request) error {
	store := c.Images()
	if store == nil {
		return errNoImages
	}
	response, err := e(store, r)
	if err != nil {
		return err
	}
	return reply(w, http.StatusOK, response)
}

// addImageRoutes adds the routes of the image store. Blobs go to the manager behind the socket, which need not lead.
func addImageRoutes(f *forwarder, socket, swarm *http.ServeMux, handleBoth func(api.Route, http.Handler)) {
	var p pushes
	for route, e := range map[api.Route]endpoint{
		api.MissingBlobs: takesJSON(p.missing),
		api.UploadBlob:   p.upload,
		api.ReadBlob:     readBlob,
	} {
		socket.Handle(string(route), handler(func(w http.ResponseWriter, r *http.Request) error {
			c, err := f.local.Control()
			if err != nil {
				return err
			}
			return e(c, w, r)
		}))
	}
	commit := f.onLeaderWithoutLimit(takesJSON(commitImage))
	socket.Handle(string(api.CommitImage), p.ifSent(f, commit))
	swarm.Handle(string(api.CommitImage), commit)
	handleBoth(api.Images, f.onLeader(listImages))
	handleBoth(api.RemoveImage, f.onLeader(imageEndpoint(removeImage).serve))
}

// readWithTimeout returns a linearizable snapshot, or fails after managerTimeout, or sooner if there is no leader.
func readWithTimeout(ctx context.Context, c Manager) (*cluster.Snapshot, error) {
	ctx, cancel := context.WithTimeout(ctx, managerTimeout)
	defer cancel()
	return leaderControl{Manager: c}.Read(ctx)
}

func uploadBlob(s *imagestore.Store, r *http.Request, b cluster.Blob) (err error) {
	content := io.Reader(r.Body)
	switch encoding := r.Header.Get("Content-Encoding"); encoding {
	case "":
	case "gzip":
		if content, err = gzip.NewReader(content); err != nil {
			return apierror.BadRequest("cannot decompress the blob: %v", err)
		}
	default:
		return apierror.BadRequest("unknown Content-Encoding %q: use gzip or none", encoding)
	}
	return s.Upload(r.PathValue("id"), b, content)
}

func readBlob(c Manager, w http.ResponseWriter, r *http.Request) error {
	size, err := strconv.ParseInt(r.URL.Query().Get("size"), 10, 64)
	if err != nil {
		return errBlobSize
	}
	if c.Images() == nil {
		return errNoImages
	}
	return c.Images().ServeChecked(w, r, cluster.Blob{Digest: r.PathValue("digest"), Size: size})
}

func commitImage(c Manager, w http.ResponseWriter, r *http.Request, req api.CommitRequest) error {
	return imageEndpoint(func(s *imagestore.Store, r *http.Request) (any, error) {
		g := caller.Of(r.Context()).Grant
		if g == nil {
			return s.Commit(r.Context(), r.PathValue("id"), req)
		}
		return s.CommitIf(r.Context(), r.PathValue("id"), req,
			func(snap *cluster.Snapshot, img *cluster.Image, names []string) ([]string, error) {
				return admit.Push(snap, g, img, names)
			})
	}).serve(c, w, r)
}

func listImages(c Manager, w http.ResponseWriter, r *http.Request) error {
	snap, err := c.Read(r.Context())
	if err != nil {
		return err
	}
	list := storedimages.List(snap)
	if g := caller.Of(r.Context()).Grant; g != nil && !g.Read {
		list = slices.DeleteFunc(list, func(i api.Image) bool { return !admit.HasImage(snap, g, snap.Image(i.ID)) })
	}
	return reply(w, http.StatusOK, list)
}

func removeImage(s *imagestore.Store, r *http.Request) (any, error) {
	return s.Remove(r.Context(), r.URL.Query().Get("image"))
}

// pinStoredImage is [storedimages.Pin] on the leader, which has every push that a client can know of.
func (s *Server) pinStoredImage(
	c Manager, r *http.Request, spec *swarm.ServiceSpec, old *cluster.Service,
) (warnings []string, err error) {
	auth := r.Header.Get(headerRegistryAuth)
	if err := s.images.RefuseHidden(r.Context(), c, old, imagecheck.ImageOf(*spec), auth); err != nil {
		return nil, err
	}
	snap, _, _ := c.Stale()
	warnings = storedimages.Notes(snap, spec, old)
	return warnings, storedimages.Pin(snap, spec, old)
}

// inspectDistribution acts as a registry for the cluster's stored images, and leaves others to the engine. Docker's
// commands ask it for the digest before they create or update a service.
func (s *Server) inspectDistribution(w http.ResponseWriter, r *http.Request) error {
	ref := strings.TrimSuffix(strings.TrimPrefix(r.URL.Path, "/distribution/"), "/json")
	_, err := reference.ParseAnyReference(ref)
	if restricted(r) && (err != nil || !strings.HasSuffix(r.URL.Path, "/json")) { // the engine gets the path
		return apierror.BadRequest("%.200q is not the name of an image; write it as NAME[:TAG], in lowercase", ref)
	}
	img, err := findStoredImage(r.Context(), s.cfg.Local.Control, ref)
	if err != nil {
		return err
	}
	if img == nil {
		return s.engine.InspectDistribution(w, r)
	}
	root := img.Blobs[0]
	response := registry.DistributionInspect{
		Descriptor: ocispec.Descriptor{MediaType: root.MediaType, Digest: digest.Digest(img.ID), Size: root.Size},
	}
	for _, p := range img.Platforms {
		response.Platforms = append(response.Platforms, ocispec.Platform{OS: p.OS, Architecture: p.Architecture})
	}
	return reply(w, http.StatusOK, response)
}

// findStoredImage returns nil and no error if the image's registry is to be asked.
func findStoredImage(
	ctx context.Context, manager func() (Manager, error), ref string,
) (img *cluster.Image, err error) {
	c, err := manager()
	if err == nil {
		// This manager may not have applied the last push yet, and would name the image before it.
		var snap *cluster.Snapshot
		if snap, err = readWithTimeout(ctx, c); err != nil {
			snap, _, _ = c.Stale()
		}
		if id, pinned := cluster.StoredImage(ref); pinned {
			img = snap.Image(id)
		} else {
			img, _ = storedimages.Find(snap, ref)
		}
	}
	switch {
	case img == nil && !storedimages.Internal(ref):
		return nil, nil
	case img == nil && err == nil:
		return nil, storedimages.NotStored(http.StatusNotFound, ref)
	}
	return img, err
}
