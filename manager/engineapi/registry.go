package engineapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"reflect"
	"strings"
	"time"

	"github.com/distribution/reference"
	"github.com/docker/docker/api/types/registry"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/api/types/versions"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/httpapi"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/specs"
)

// explainUnknownNetwork replaces the error about an unknown network by Docker's text for a network that only the engine
// has.
func (s *Server) explainUnknownNetwork(ctx context.Context, err error) error {
	unknown, ok := errors.AsType[*specs.UnknownNetworkError](err)
	if ok && s.engineHasNetwork(ctx, unknown.Name) {
		return httpapi.Errorf(http.StatusForbidden, "The network %s cannot be used with services. "+
			"Only networks scoped to the swarm can be used, such as those created with the overlay driver.",
			unknown.Name)
	}
	return err
}

// registryTimeout is how long clients wait for a registry. The engine itself may try for 25 s: it has two protocols to
// try. After the timeout only the image's digest is missing.
const registryTimeout = 10 * time.Second

// inspectDistribution passes on what the engine learns about an image from its registry, within registryTimeout. The
// docker command asks for it before it creates a service, and prints a warning if it fails.
func (s *Server) inspectDistribution(w http.ResponseWriter, r *http.Request) error {
	resp, err := s.askRegistry(r.Context(), withOriginalPath(r).URL.EscapedPath(), r.Header.Get(headerRegistryAuth))
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	w.Header().Set("Content-Type", resp.Header.Get("Content-Type"))
	w.WriteHeader(resp.StatusCode)
	_, _ = io.Copy(w, resp.Body) // fails only if the client is gone
	return nil
}

// askRegistry makes the engine ask a registry, within registryTimeout. The caller closes the body.
func (s *Server) askRegistry(parent context.Context, path, auth string) (*http.Response, error) {
	header := http.Header{}
	if auth != "" {
		header.Set(headerRegistryAuth, auth)
	}
	ctx, cancel := context.WithTimeout(parent, registryTimeout)
	resp, err := s.engine.open(ctx, http.MethodGet, path, nil, header)
	if err != nil {
		cancel()
		if ctx.Err() != nil && parent.Err() == nil {
			return nil, httpapi.Errorf(http.StatusGatewayTimeout, "the registry did not answer within %s", registryTimeout)
		}
		return nil, err
	}
	resp.Body = &cancelingBody{resp.Body, cancel}
	return resp, nil
}

// cancelingBody cancels the context of its request when it is closed.
type cancelingBody struct {
	io.ReadCloser
	cancel context.CancelFunc
}

// Close implements io.Closer.
func (b *cancelingBody) Close() error {
	defer b.cancel()
	return b.ReadCloser.Close()
}

// digestWarning is Docker's warning about an image whose digest is unknown.
const digestWarning = "image %s could not be accessed on a registry to record\nits digest. " +
	"Each node will access %s independently,\npossibly leading to different nodes running different\n" +
	"versions of the image.\n"

// unpinned returns an image with its tag. ok is false if the image has a digest or an invalid name.
func unpinned(image string) (tagged string, ok bool) {
	named, err := reference.ParseNormalizedNamed(image)
	if _, pinned := named.(reference.Digested); err != nil || pinned {
		return "", false
	}
	return reference.FamiliarString(reference.TagNameOnly(named)), true
}

// leavesDigestToDaemon reports whether the daemon has to look up the digest of the image. Clients from API 1.30 on ask
// /distribution themselves, but docker 29 may send the bare tag. old is the service that is updated, or nil.
func leavesDigestToDaemon(r *http.Request, spec swarm.ServiceSpec, old *cluster.Service) bool {
	if versions.LessThan(apiVersion(r), "1.30") {
		return true
	}
	client, isDocker := strings.CutPrefix(r.UserAgent(), "Docker-Client/")
	if versions.LessThan(apiVersion(r), "1.52") && (!isDocker || versions.LessThan(client, "29")) {
		return false
	}
	// A digest replaces all tasks, which "service scale" and a new label must not do.
	return old == nil || imageOf(old.Spec) != imageOf(spec) ||
		reflect.DeepEqual(old.Spec.Mode, spec.Mode) && maps.Equal(old.Spec.Labels, spec.Labels)
}

// pinImage adds the digest to the service's image if the client leaves that to the daemon. It returns Docker's warning
// if the digest cannot be found.
func (s *Server) pinImage(r *http.Request, spec *swarm.ServiceSpec, old *cluster.Service) []string {
	image, auth := imageOf(*spec), r.Header.Get(headerRegistryAuth)
	tagged, ok := unpinned(image)
	if !ok || !leavesDigestToDaemon(r, *spec, old) {
		return nil
	}
	if auth == "" && old != nil {
		auth = old.RegistryAuth
	}
	digest, err := s.imageDigest(r.Context(), tagged, auth)
	if err != nil {
		s.cfg.Logger.Warn("image digest lookup failed", "image", image, "err", err,
			"todo", "each node looks up the tag itself; check the image's name and the registry login")
		return []string{fmt.Sprintf(digestWarning, image, image)}
	}
	spec.TaskTemplate.ContainerSpec.Image = tagged + "@" + digest
	return nil
}

func (s *Server) imageDigest(ctx context.Context, image, auth string) (string, error) {
	resp, err := s.askRegistry(ctx, "/distribution/"+url.PathEscape(image)+"/json", auth)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	var answer registry.DistributionInspect
	if err := decodeAnswer(resp, &answer); err != nil {
		return "", err
	}
	return answer.Descriptor.Digest.String(), nil
}
