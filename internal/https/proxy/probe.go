package proxy

import (
	"cmp"
	"context"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/openfiles"
	"github.com/miniswarm/miniswarm/internal/https/upstream"
)

// maxRedirects is how many redirects a probe follows.
const maxRedirects = 10

// probeAgent is the User-Agent of probes.
const probeAgent = "miniswarm-readiness"

// Probe returns for each domain the status that a proxy with this table gives a visitor whom the rules let in, or 0 if
// ctx ends first. The requests have a proxy of their own, so they are in no count and in no log.
func Probe(ctx context.Context, t Table, domains []cluster.Domain) []int {
	return probeAll(ctx, t, domains, openfiles.Own().Probes())
}

func probeAll(ctx context.Context, t Table, domains []cluster.Domain, atOnce int) []int {
	p := New(Options{})
	t.Sites = nil
	_ = p.Apply(t) // only certificates can fail
	ctx = context.WithValue(ctx, dialLimit{}, 2*p.limits.dial)
	statuses := make([]int, len(domains))
	var probes errgroup.Group
	probes.SetLimit(atOnce)
	for i, d := range domains {
		probes.Go(func() error {
			statuses[i] = p.routes.Load().hosts[d.Name].probe(ctx, d)
			return nil
		})
	}
	_ = probes.Wait() // no function returns an error
	return statuses
}

// probe follows redirects only within the domain's service, so that it passes the rules of no other. s may be nil.
func (s *host) probe(ctx context.Context, d cluster.Domain) (status int) {
	first := s.route(cleanPath(d.Path))
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+d.Name+cmp.Or(d.Path, "/"), nil)
	if err != nil || first == nil || first.path != d.Path { // a shorter path may be another service's
		return http.StatusNotFound
	}
	r.Header = http.Header{"User-Agent": {probeAgent}, "Accept": {"text/html,*/*"}}
	for range 1 + maxRedirects {
		route := s.route(cleanPath(r.URL.Path))
		if route == nil || route.service != first.service {
			return status
		}
		var location string
		status, location = route.probe(r)
		r.URL, err = r.URL.Parse(location)
		if status/100 != 3 || location == "" || err != nil || r.URL.Host != d.Name {
			return status
		}
	}
	return http.StatusLoopDetected
}

// probe tries the replicas until one answers.
func (r *route) probe(in *http.Request) (status int, location string) {
	origin := upstream.Origin{For: "127.0.0.1", Host: in.Host, Proto: "https"}
	in.RequestURI = in.URL.RequestURI()
	req, ok := upstream.Begin(noClient{}, in, upstream.Options{Origin: origin, Hold: defaultLimits.hold})
	if !ok {
		return http.StatusBadRequest, ""
	}
	defer req.End()
	req.Last = true
	for tried := map[*replica]bool{}; in.Context().Err() == nil; {
		to := r.choose(netip.Addr{}, tried, time.Now())
		if to == nil || r.rules != nil && r.rules.Closed {
			return http.StatusServiceUnavailable, ""
		}
		tried[to] = true
		err := req.Send(in.Context(), to.backend)
		if err == nil {
			defer req.Drop()
			status, h := req.Head()
			return status, h.Get("Location")
		}
		if !upstream.Unsent(err) && servesGRPC(in.Context(), to.backend, origin) {
			return http.StatusOK, ""
		}
	}
	return 0, ""
}

// servesGRPC reports whether a replica responds to a gRPC call. Most gRPC servers close an HTTP/1.1 connection. The
// health service is optional and may need credentials, so every gRPC status but UNAVAILABLE counts.
func servesGRPC(ctx context.Context, to *upstream.Backend, origin upstream.Origin) bool {
	const emptyMessage, unavailable = "\x00\x00\x00\x00\x00", "14"
	url := "https://" + origin.Host + "/grpc.health.v1.Health/Check"
	call, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(emptyMessage))
	if err != nil {
		return false
	}
	call.ProtoMajor, call.ProtoMinor = 2, 0
	call.RequestURI = call.URL.RequestURI()
	call.Header = http.Header{"User-Agent": {probeAgent}, "Content-Type": {"application/grpc"}, "Te": {"trailers"}}
	req, ok := upstream.Begin(noClient{}, call, upstream.Options{Origin: origin})
	if !ok {
		return false
	}
	defer req.End()
	if req.Send(ctx, to) != nil {
		return false
	}
	defer req.Drop()
	status, h := req.Head()
	return status == http.StatusOK && strings.HasPrefix(h.Get("Content-Type"), "application/grpc") &&
		h.Get("Grpc-Status") != unavailable
}

// noClient takes what would go to the client of a probe.
type noClient struct{}

func (noClient) Header() http.Header         { return http.Header{} }
func (noClient) WriteHeader(int)             {}
func (noClient) Write(p []byte) (int, error) { return len(p), nil }
