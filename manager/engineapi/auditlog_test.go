package engineapi

import (
	"fmt"
	"net/http"
	"slices"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/access/caller"
	"github.com/miniswarm/miniswarm/internal/api"
)

// loggedInAs returns the world as a user of its plain socket sees it.
func (w *world) loggedInAs(login string) *world {
	as, socket := *w, w.api.Socket()
	as.http = directClient(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		socket.ServeHTTP(w, r.WithContext(caller.With(r.Context(), caller.Caller{Login: login})))
	}))
	return &as
}

func (w *world) auditLog() (lines []string) {
	w.t.Helper()
	for _, e := range must[api.AuditLogResponse](w, http.StatusOK, "GET", api.AuditLog.Path(), nil).Entries {
		lines = append(lines, fmt.Sprintf("%s: %s: %s", e.Who, e.What, e.Result))
	}
	return lines
}

func TestAuditLogAndAuthorsThroughAFollower(t *testing.T) {
	for name, grants := range map[string][]cluster.Grant{"with": {{ID: "g", Name: "ci"}}, "without": nil} {
		t.Run(name+" grants", func(t *testing.T) {
			leader := newWorld(t)
			f := follower(t, leader)
			for _, w := range []*world{leader, f} {
				c := &cluster.Cluster{FeatureLevel: 3, Grants: grants}
				c.ID = "cluster"
				w.control.put(t, c)
			}
			f = f.loggedInAs("zoë")
			f.do("POST", api.BeginRelease.Path("shop"), api.BeginRequest{},
				headerLogin, "mallory", "Connection", headerLogin)
			f.refused("POST", api.AppendAuditLog.Path(), []cluster.AccessEntry{{ID: "forged"}}, 404, "page not found")

			want := []string{"zoë: stack deploy shop: started", "zoë: POST /miniswarm/access/log: failed"}
			author := "zoë"
			if grants == nil {
				want, author = nil, ""
			}
			if got := f.auditLog(); !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
			if got := slices.Collect(leader.control.snapshot().Releases()); len(got) != 1 || got[0].Author != author {
				t.Errorf("got %+v, want a release by %q", got, author)
			}
		})
	}
}

func TestAuditLogHasAGrantFromItsBeginningToItsEnd(t *testing.T) {
	w := newWorld(t)
	c := &cluster.Cluster{FeatureLevel: 3} // the store raises it with the first grant
	c.ID = "cluster"
	w.control.put(t, c, aService("svc1", "web", 1))
	ann := w.loggedInAs("ann")
	viewer := w.grant(cluster.Grant{Name: "viewer", Read: true})
	viewer.api = nil // Docker's document has no status 403 here
	viewer.do("GET", "/v1.44/services", nil)
	viewer.do("DELETE", "/v1.44/services/svc1", nil)
	viewer.do("GET", api.AuditLog.Path(), nil)
	ann.do("POST", api.ServeGrant.Path("gone"), nil)
	ann.do("DELETE", api.RemoveGrant.Path("viewer"), nil)
	ann.do("DELETE", "/services/svc1", nil)
	want := []string{
		"ann: access rm viewer: done",
		"ann: access serve gone: refused",
		"key viewer: GET /miniswarm/access/log: refused",
		"key viewer: service rm web: refused",
		"unknown: access create viewer: done",
	}
	if got := slices.Sorted(slices.Values(ann.auditLog())); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// The check before a deployment reports a refusal with the status 200, and the command goes no further.
func TestAuditLogHasWhatTheCheckRefuses(t *testing.T) {
	w := newWorld(t)
	c := &cluster.Cluster{FeatureLevel: 3}
	c.ID = "cluster"
	w.control.put(t, c)
	ci := w.grant(cluster.Grant{Name: "ci", Stacks: []string{"shop"}})
	must[api.CheckResponse](ci, http.StatusOK, "POST", api.Check.Path(), api.CheckRequest{})
	must[api.CheckResponse](ci, http.StatusOK, "POST", api.Check.Path(),
		api.CheckRequest{Services: []swarm.ServiceSpec{serviceSpec("other_web")}})
	want := []string{"key ci: deploy service other_web: refused", "unknown: access create ci: done"}
	if got := slices.Sorted(slices.Values(w.auditLog())); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAuditLogHasAKeysReleaseAndWhatDiscoveryIsRefused(t *testing.T) {
	w := newWorld(t)
	c := &cluster.Cluster{FeatureLevel: 3}
	c.ID = "cluster"
	w.control.put(t, c)
	w.grant(cluster.Grant{Name: "ci", Stacks: []string{"shop"}}).
		do("POST", api.BeginRelease.Path("shop"), api.BeginRequest{}, headerLogin, "ann")
	if got := slices.Collect(w.control.snapshot().Releases()); len(got) != 1 || got[0].Author != "key ci" {
		t.Errorf("got %+v, want a release by the key", got)
	}
	tool := *w
	tool.api, tool.http = nil, directClient(w.api.Discovery())
	tool.do("GET", "/v1.44/services", nil)
	tool.do("GET", "/v1.44/secrets", nil)
	want := []string{
		"key ci: stack deploy shop: started",
		"miniswarm.socket=discover: GET /secrets: refused",
		"unknown: access create ci: done",
	}
	if got := slices.Sorted(slices.Values(w.auditLog())); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAuditLogLeavesOutWhatHasNoEffect(t *testing.T) {
	admin, key := withNeighbours(t)
	c := *admin.control.snapshot().Cluster()
	c.FeatureLevel = 3
	admin.control.put(t, &c)
	spec := shopSpec(t, "shop_web", "")
	must[any](key, http.StatusCreated, "POST", "/services/create", spec)
	before := len(admin.auditLog())
	must[any](key, http.StatusForbidden, "GET", api.Stats.Path(), nil)
	secret := swarm.SecretSpec{Annotations: inStack("shop", "shop_key")}
	update := func() []string {
		version := admin.control.snapshot().Secret("shopsecret").Version.Index
		must[any](key, http.StatusOK, "POST", fmt.Sprint("/secrets/shop_key/update?version=", version), secret)
		must[any](key, http.StatusOK, "POST", key.updatePath(spec.Name), spec)
		return admin.auditLog()[before:]
	}
	if got := update(); len(got) > 0 {
		t.Errorf("without a change the log has %q", got)
	}
	secret.Labels["a"], spec.TaskTemplate.ForceUpdate = "b", 1
	if got := update(); len(got) != 2 {
		t.Errorf("after two changes the log has %q", got)
	}
}
