package e2e

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// This file has the clients of TestComposeServer, and checks what they see.

// serverSites are the projects of testdata/server that are behind Traefik.
var serverSites = []string{"files", "notes", "registry"}

// listingClient stores a record as /NUMBER of a site that lists the names at /.
type listingClient struct {
	http *http.Client
	url  string
}

func (c listingClient) write(ctx context.Context, n int) error {
	name := strconv.Itoa(n)
	_, err := fetchBody(ctx, c.http, http.MethodPut, c.url+name, strings.NewReader(name))
	return err
}

func (c listingClient) list(ctx context.Context) (numbers []int, err error) {
	body, err := fetchBody(ctx, c.http, http.MethodGet, c.url, nil)
	if err != nil {
		return nil, err
	}
	var entries []struct {
		Name string
		Size *int // of a file
	}
	err = json.Unmarshal(body, &entries)
	for _, e := range entries {
		isWhole := e.Size == nil || *e.Size == len(e.Name)
		if n, err := strconv.Atoi(e.Name); err == nil && isWhole {
			numbers = append(numbers, n)
		}
	}
	return numbers, err
}

func (listingClient) close() {}

// startClients writes to every site until the test ends. All requests go to vm1, as the sites' DNS records would say.
func (s *composeServer) startClients(t *testing.T) {
	s.writers = make(map[string]*recordWriter)
	for _, site := range serverSites {
		access := &appAccess{nodes: []netip.Addr{s.hosts[0].Addr}}
		// A dropped packet must not outlast the step that has caused it.
		browser := &http.Client{Timeout: stepTimeout / 6, Transport: &http.Transport{
			DialContext: access.dialContext, DisableKeepAlives: true,
			TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, // Traefik makes a new certificate at each start
		}}
		var client recordClient = listingClient{browser, "https://" + site + ".internal/"}
		if site == "registry" {
			client = imagePusher{browser}
		}
		eventually(t, site+" serves", stepTimeout, func() error { return client.write(t.Context(), 0) })
		s.writers[site] = startRecords(t.Context(), access, client, 250*time.Millisecond)
		t.Cleanup(s.writers[site].stop)
	}
}

// step makes a change during which only the changed sites may fail requests. Afterward, all sites must serve, and have
// every record that they have ever acknowledged.
func (s *composeServer) step(t *testing.T, name string, changed []string, change func()) {
	t.Helper()
	change()
	works := make(map[string]func() error)
	for site, w := range s.writers {
		works[site] = w.works(4)
	}
	for _, site := range serverSites {
		w := s.writers[site]
		eventually(t, name+": "+site+" serves", stepTimeout, works[site])
		if lost, err := w.missing(t.Context()); err != nil || len(lost) > 0 {
			t.Fatalf("%s: %s has lost the records %v: %v", name, site, lost, err)
		}
		seen := w.take()
		t.Logf("%s: %s has %d more records; downtime %.1f s, %d failed requests",
			name, site, seen.written, seen.away.Seconds(), len(seen.failed))
		if len(seen.failed) > 0 && !slices.Contains(changed, site) {
			t.Errorf("%s: %s was not changed, but failed requests: %.2000s", name, site, fmt.Sprint(seen.failed))
		}
	}
}
