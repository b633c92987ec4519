package localengine

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/docker/docker/api/types/registry"

	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/apiversion"
)

// RegistryTimeout is how long clients wait for a registry. The engine itself may try for 25 s: it has two protocols to
// try. After the timeout only the image's digest is missing.
const RegistryTimeout = 10 * time.Second

var errRegistrySlow = apierror.New(http.StatusGatewayTimeout,
	"the registry did not answer within %s", RegistryTimeout)

// InspectDistribution passes on what the engine learns about an image from its registry, within RegistryTimeout. The
// docker command asks for it before it creates a service, and prints a warning if it fails.
func (e *Engine) InspectDistribution(w http.ResponseWriter, r *http.Request) error {
	ctx, cancel := context.WithTimeoutCause(r.Context(), RegistryTimeout, errRegistrySlow)
	defer cancel()
	resp, err := e.queryRegistry(ctx, apiversion.Restore(r).URL.EscapedPath(), r.Header.Get(registry.AuthHeader))
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	w.Header().Set("Content-Type", resp.Header.Get("Content-Type"))
	w.WriteHeader(resp.StatusCode)
	_, _ = io.Copy(w, resp.Body) // fails only if the client is gone
	return nil
}

// queryRegistry makes the engine ask a registry. The caller closes the body.
func (e *Engine) queryRegistry(ctx context.Context, path, auth string) (*http.Response, error) {
	header := http.Header{}
	if auth != "" {
		header.Set(registry.AuthHeader, auth)
	}
	resp, err := e.Open(ctx, http.MethodGet, path, nil, header)
	if err != nil && errors.Is(context.Cause(ctx), errRegistrySlow) {
		return nil, errRegistrySlow
	}
	return resp, err
}

// ImageDigest returns the digest that an image has in its registry, within RegistryTimeout.
func (e *Engine) ImageDigest(ctx context.Context, image, auth string) (string, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, RegistryTimeout, errRegistrySlow)
	defer cancel()
	resp, err := e.queryRegistry(ctx, "/distribution/"+url.PathEscape(image)+"/json", auth)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	var response registry.DistributionInspect
	if err := DecodeResponse(resp, &response); err != nil {
		return "", err
	}
	return response.Descriptor.Digest.String(), nil
}
