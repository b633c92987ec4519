package daemonclient

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"sync"

	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/internal/api"
)

// This file implements stale reads: a manager responds from its own, possibly outdated copy of the cluster's state.

// Staleness is an HTTP transport that allows stale responses and remembers how old the last response was.
type Staleness struct {
	http.RoundTripper

	mu   sync.Mutex
	last string // the header of the last response; guarded by mu
}

// RoundTrip implements http.RoundTripper.
func (s *Staleness) RoundTrip(req *http.Request) (*http.Response, error) {
	req = req.Clone(req.Context())
	req.Header.Set(api.StaleHeader, "true")
	resp, err := s.RoundTripper.RoundTrip(req)
	if err == nil {
		if last := resp.Header.Get(api.StaleHeader); last != "" {
			s.mu.Lock()
			s.last = last
			s.mu.Unlock()
		}
	}
	return resp, err
}

// Print writes how old the responses were.
func (s *Staleness) Print(w io.Writer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var index uint64
	var age string
	if _, err := fmt.Sscanf(s.last, "index=%d, age=%s", &index, &age); err != nil {
		return
	}
	if seconds, err := strconv.ParseFloat(age, 64); err == nil {
		age = fmt.Sprintf("%.1f", seconds)
	}
	if age == "unknown" {
		fmt.Fprintf(w, "This may be out of date (version %d of the cluster's data): "+
			"this manager has had no leader since it started.\n", index)
		return
	}
	fmt.Fprintf(w, "This may be out of date (version %d of the cluster's data): "+
		"this manager last heard from a leader %s s ago.\n", index, age)
}

// NewStale returns a client that accepts stale responses from the daemon at host, and the transport that knows their
// age.
func NewStale(host, version string) (*client.Client, *Staleness, error) {
	plain, err := New(host, version)
	if err != nil {
		return nil, nil, err
	}
	staleness := &Staleness{RoundTripper: plain.HTTPClient().Transport}
	cl, err := client.NewClientWithOpts(
		client.WithHost(plain.DaemonHost()),
		client.WithHTTPClient(&http.Client{Transport: staleness}),
		client.WithAPIVersionNegotiation(),
		userAgent(version),
	)
	if err != nil {
		return nil, nil, HostError(host, err)
	}
	return cl, staleness, nil
}
