package engineclient

import (
	"context"
	"net/http"
	"strings"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/client"
)

// versionedClient is a client for one release of the engine. Docker's client cannot change its API version while it
// is in use, so another release gets another client.
type versionedClient struct {
	*client.Client
	engineVersion string // the newest API version of that release
}

// client returns a client with an API version that the engine accepts. Left to itself, Docker's client would use its
// newest version forever if the first request met an engine that is starting.
func (a *Adapter) client(ctx context.Context) (*client.Client, error) {
	if c := a.negotiated.Load(); c != nil {
		return c.Client, nil
	}
	select {
	case a.negotiating <- struct{}{}:
		defer func() { <-a.negotiating }()
	case <-ctx.Done():
		return nil, &engineError{text: "the Docker Engine has not answered yet", err: context.Cause(ctx)}
	}
	if c := a.negotiated.Load(); c != nil {
		return c.Client, nil
	}
	ping, err := a.base.Ping(ctx)
	if err != nil {
		return nil, err
	}
	cli, err := client.NewClientWithOpts(client.WithHost(a.base.DaemonHost()),
		client.WithHTTPClient(&http.Client{Transport: responseObserver{a}, CheckRedirect: client.CheckRedirect}))
	if err != nil {
		return nil, err
	}
	cli.NegotiateAPIVersionPing(ping)
	a.negotiated.Store(&versionedClient{cli, ping.APIVersion})
	return cli, nil
}

// acceptedKey is the context key of a *bool, which is set when the engine responds to the request with status 200.
type acceptedKey struct{}

// responseObserver is the transport of versioned clients. Every response names the engine's newest API version, so the
// first response after an upgrade or a downgrade starts a new negotiation.
type responseObserver struct{ a *Adapter }

// RoundTrip implements http.RoundTripper.
func (o responseObserver) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := o.a.transport.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	version := resp.Header.Get("Api-Version")
	if c := o.a.negotiated.Load(); c != nil && version != "" && version != c.engineVersion {
		o.a.negotiated.CompareAndSwap(c, nil)
	}
	if accepted, ok := r.Context().Value(acceptedKey{}).(*bool); ok {
		*accepted = resp.StatusCode == http.StatusOK
	}
	return resp, nil
}

// refusesVersion reports whether the engine has refused a request for its API version, without carrying it out.
func refusesVersion(err error) bool {
	return cerrdefs.IsInvalidArgument(err) && strings.Contains(err.Error(), "supported API version is")
}

// acquire waits for a free slot.
func acquire(ctx context.Context, slots chan struct{}) (release func(), err error) {
	select {
	case slots <- struct{}{}:
		return func() { <-slots }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// call is callNow for short requests, whose concurrency is limited. f must not use call again, which could deadlock.
func call[T any](ctx context.Context, a *Adapter, f func(*client.Client) (T, error)) (result T, err error) {
	release, err := acquire(ctx, a.calls)
	if err != nil {
		return result, err
	}
	defer release()
	return callNow(ctx, a, f)
}

// callNow runs f with a client and classifies its error. If the engine refuses the API version, callNow negotiates
// again and runs f once more.
func callNow[T any](ctx context.Context, a *Adapter, f func(*client.Client) (T, error)) (result T, err error) {
	for range 2 {
		var cli *client.Client
		if cli, err = a.client(ctx); err != nil {
			break
		}
		if result, err = f(cli); !refusesVersion(err) {
			break
		}
		a.negotiated.Store(nil)
	}
	return result, a.classify(ctx, err)
}

// do is call without a result.
func (a *Adapter) do(ctx context.Context, f func(*client.Client) error) error {
	_, err := call(ctx, a, func(cli *client.Client) (struct{}, error) { return struct{}{}, f(cli) })
	return err
}
