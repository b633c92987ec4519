package engineapi

import (
	"context"
	"maps"
	"net"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/access/relay"
	"github.com/miniswarm/miniswarm/internal/access/routes"
	"github.com/miniswarm/miniswarm/internal/api"
)

const testKey = "SHA256:test"

// grant stores a grant, and returns the world as its holder reaches it.
func (w *world) grant(g cluster.Grant) *world {
	w.t.Helper()
	w.control.mu.Lock()
	w.control.inTouch = true
	w.control.mu.Unlock()
	g.Key = testKey
	must[api.GrantResponse](w, http.StatusOK, "POST", api.CreateGrant.Path(), api.GrantRequest{Grant: g})
	return w.throughRelay(g.Name)
}

// throughRelay returns the world in which every connection is made by the relay of a grant.
func (w *world) throughRelay(name string) *world { return w.throughLine(name, testKey) }

// throughLine is throughRelay for a line of authorized_keys with a key's fingerprint.
func (w *world) throughLine(name, key string) *world {
	var relays sync.WaitGroup
	w.t.Cleanup(relays.Wait)
	holder := *w
	holder.http = &http.Client{Timeout: w.http.Timeout, Transport: &http.Transport{
		DialContext: func(context.Context, string, string) (net.Conn, error) {
			client, sshd := net.Pipe()
			relays.Go(func() {
				defer sshd.Close()
				_ = relay.Run(w.t.Context(), w.socket, name, key, sshd, sshd) // the client sees the connection end
			})
			return client, nil
		},
	}}
	return &holder
}

// patternsOf returns the patterns of a mux, which has no method for that.
func patternsOf(mux *http.ServeMux) []string {
	found := map[string]bool{}
	var walk func(reflect.Value)
	walk = func(v reflect.Value) {
		switch v.Kind() {
		case reflect.Pointer:
			walk(v.Elem())
		case reflect.Slice, reflect.Map:
			for _, element := range v.Seq2() {
				walk(element)
			}
		case reflect.Struct:
			if v.Type().Name() == "pattern" {
				found[v.FieldByName("str").String()] = true
				return
			}
			for i := range v.NumField() {
				walk(v.Field(i))
			}
		}
	}
	walk(reflect.ValueOf(mux).Elem().FieldByName("tree"))
	return slices.Sorted(maps.Keys(found))
}

// requestFor returns a request that matches a pattern.
func requestFor(route api.Route, id string) (method, path string) {
	method, path, _ = strings.Cut(string(route), " ")
	if path == "" {
		method, path = "", method
	}
	if method == "" {
		method = "POST"
	}
	return method, regexp.MustCompile(`\{.*?\}`).ReplaceAllString(path, id)
}

// withAllRoutes returns a world that has the pages about nodes too.
func withAllRoutes(t *testing.T, about http.HandlerFunc) *world {
	w := newWorld(t)
	w.control.put(t, aCluster()...)
	w.api.cfg.About = about
	w.api.addNodePages()
	return w
}

func TestEveryRouteHasAClass(t *testing.T) {
	w := withAllRoutes(t, http.NotFound)
	unused, counts := maps.Clone(routes.Table), map[routes.Class]int{}
	for _, pattern := range slices.Concat(patternsOf(w.api.socket), patternsOf(w.api.swarm)) {
		if _, ok := routes.Table[api.Route(pattern)]; !ok {
			t.Errorf("nobody has decided which grants may call %q: add it to routes.Table", pattern)
		}
		delete(unused, api.Route(pattern))
	}
	for route := range unused {
		t.Errorf("routes.Table has %q, which the daemon does not serve", route)
	}
	for _, class := range routes.Table {
		counts[class]++
	}
	t.Logf("%d routes, by class: %v", len(routes.Table), counts)
}

func TestGrantsAreRefusedTheRoutesOfOtherClasses(t *testing.T) {
	w := withAllRoutes(t, http.NotFound)
	for _, c := range []struct {
		grant   cluster.Grant
		refused []routes.Class
	}{
		{cluster.Grant{Name: "viewer", Read: true}, []routes.Class{routes.Refused, routes.Logs, routes.Deploy}},
		{cluster.Grant{Name: "ci", Stacks: []string{"shop"}}, []routes.Class{routes.Refused, routes.Read}},
		{cluster.Grant{Name: "all", Read: true, Logs: true, Stacks: []string{"shop"}}, []routes.Class{routes.Refused}},
	} {
		holder := w.grant(c.grant)
		holder.api = nil // Docker's document has no status 403 for most routes
		before := w.control.snapshot()
		for route, class := range routes.Table {
			if !slices.Contains(c.refused, class) {
				continue
			}
			method, path := requestFor(route, "x")
			for _, version := range []string{"", "/v1.44"} {
				if a := holder.do(method, version+path, "{}"); a.status != http.StatusForbidden ||
					!strings.Contains(a.message(), "administrator") {
					t.Errorf("%s: %s %s: %d %s", c.grant.Name, method, version+path, a.status, a.body)
				}
			}
		}
		for _, kind := range []cluster.Kind{cluster.KindService, cluster.KindNode, cluster.KindNetwork} {
			if w.control.snapshot().Modified(kind) != before.Modified(kind) {
				t.Errorf("%s has changed a %s", c.grant.Name, kind)
			}
		}
	}
}
