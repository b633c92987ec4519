package engineapi

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/access/admit"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/https/rules"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/orchestrator"
)

func (w *world) createsSite(name, domain string, labels ...string) {
	w.t.Helper()
	must[any](w, http.StatusCreated, "POST", "/services/create", site(w.t, name, domain, "1", labels...))
}

func TestWildcardGrants(t *testing.T) {
	const isNew, takes, part = "is new to stack", "would take requests", "only a part"
	for _, c := range []struct {
		granted, foreign, asked string
		certificate             bool
		refusal                 string
	}{
		{"*.w.test", "", "*.w.test/x", false, ""},
		{"*.w.test", "", "a.w.test/x", true, ""},
		{"*.w.test", "a.w.test", "*.w.test", true, ""},
		{"*.w.test", "", "w.test", false, isNew},
		{"*.w.test", "", "*.a.w.test", false, isNew},
		{"*.w.test/x", "", "a.w.test", false, isNew},
		{"a.w.test", "", "*.w.test", false, `--domain "a.w.test,*.w.test"`},
		{"*.w.test", "a.w.test", "a.w.test/x", false, isNew},
		{"*.w.test", "*.w.test/x", "a.w.test", false, takes},
		{"*.w.test", "*.w.test/x", "a.w.test/z", false, ""},
		{"*.w.test", "*.w.test/x", "a.w.test/z", true, part},
		{"*.w.test", "*.w.test/x", "*.w.test", true, part},
		{"a.w.test", "*.w.test", "a.w.test", true, ""},
		{"a.w.test", "*.w.test", "a.w.test/x", false, ""},
		{"a.w.test", "*.w.test", "a.w.test/x", true, part},
	} {
		admin, _ := withLogins(t)
		admin.createsSite("blog_site", c.foreign, cluster.LabelStack, "blog")
		asked := &cluster.Service{}
		asked.Spec = site(t, "shop_new", c.asked, "1")
		if c.certificate {
			asked.Spec.Labels[settings.DomainCertificate.Label] = "own"
		}
		grant := &cluster.Grant{Name: "wild", Stacks: []string{"shop"}, Domains: []string{c.granted}}
		_, err := admit.Spec(admin.control.snapshot(), grant, asked, nil, nil)
		if (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestWildcardsAndEarlierRoutes(t *testing.T) {
	// Each function leaves a trace of a route that no service has now.
	previous := func(stack, route string) func(*world) {
		return func(w *world) {
			w.createsSite(stack+"_old", route, cluster.LabelStack, stack)
			w.updated(site(t, stack+"_old", "", "2", cluster.LabelStack, stack), "")
		}
	}
	released := func(stack string, routes ...string) func(*world) {
		return func(w *world) {
			for i, route := range routes {
				w.control.put(t, &cluster.Release{ID: route, Stack: stack, Number: i + 1, State: cluster.ReleaseSucceeded,
					Services: []swarm.ServiceSpec{site(t, stack+"_old", route, "1", cluster.LabelStack, stack)}})
			}
		}
	}
	listed := func(route string) func(*world) {
		return func(w *world) { w.grant(cluster.Grant{Name: "b", Stacks: []string{"blog"}, Domains: []string{route}}) }
	}
	for name, c := range map[string]struct {
		prepare                 func(*world)
		granted, foreign, asked string
		allowed                 bool
	}{
		"old path":          {released("shop", "a.w.test/x", "z.test"), "", "a.w.test", "a.w.test/x", false},
		"old name":          {released("shop", "a.w.test", "z.test"), "", "*.w.test", "a.w.test", false},
		"old free name":     {released("shop", "a.w.test", "z.test"), "", "", "a.w.test", true},
		"old wildcard":      {released("shop", "*.w.test", "z.test"), "", "", "*.w.test", false},
		"held wildcard":     {previous("shop", "*.w.test"), "", "", "*.w.test", true},
		"held name":         {released("shop", "a.w.test"), "", "*.w.test", "a.w.test", true},
		"held path":         {previous("shop", "a.w.test/x"), "", "a.w.test", "a.w.test/x", true},
		"planted path":      {previous("shop", "a.w.test/x"), "*.w.test", "a.w.test", "a.w.test/x", false},
		"moving name":       {previous("blog", "a.w.test"), "*.w.test", "", "a.w.test/x", false},
		"moving wildcard":   {previous("blog", "*.w.test"), "*.w.test", "", "a.w.test", false},
		"removed service":   {released("blog", "a.w.test"), "*.w.test", "", "a.w.test", false},
		"given up":          {released("blog", "a.w.test", "z.test"), "*.w.test", "", "a.w.test", true},
		"granted name":      {listed("a.w.test"), "*.w.test", "", "a.w.test", false},
		"two wildcard keys": {listed("*.w.test"), "*.w.test", "", "a.w.test", true},
	} {
		admin, _ := withLogins(t)
		c.prepare(admin)
		admin.createsSite("blog_site", c.foreign, cluster.LabelStack, "blog")
		asked := &cluster.Service{}
		asked.Spec = site(t, "shop_new", c.asked, "1")
		grant := &cluster.Grant{Name: "wild", Stacks: []string{"shop"}, Domains: strings.Fields(c.granted)}
		if _, err := admit.Spec(admin.control.snapshot(), grant, asked, nil, nil); (err == nil) != c.allowed {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestARouteReturnsBelowTheWildcardOfAnotherStack(t *testing.T) {
	for _, route := range []string{"a.w.test", "*.w.test/api"} {
		admin, key := withLogins(t)
		admin.createsSite("blog_all", "*.w.test", cluster.LabelStack, "blog")
		admin.createsSite("shop_a", route)
		want := admin.control.snapshot().ServiceNamed("shop_a").Spec.Labels[cluster.LabelDomain]
		renamed := site(t, "shop_a", "shop.test/a", "2")
		renamed.UpdateConfig = &swarm.UpdateConfig{FailureAction: swarm.UpdateFailureActionRollback}
		key.updated(renamed, "")
		failing := *admin.control.snapshot().ServiceNamed("shop_a")
		failing.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateUpdating}
		admin.control.put(t, orchestrator.FailUpdate(admin.control.snapshot(), &failing, ""))
		key.hasLabel("shop_a", cluster.LabelDomain, want)

		key.updated(renamed, "")
		key.updated(renamed, "&rollback=previous")
		key.hasLabel("shop_a", cluster.LabelDomain, want)
		key.updated(renamed, "")
		key.createsSite("shop_b", route)
	}
}

func TestAnExactNameBelowARestrictedWildcard(t *testing.T) {
	for _, restricted := range []string{"*.w.test", "*.w.test/admin"} {
		admin, _ := withLogins(t)
		key := admin.grant(cluster.Grant{Name: "wild", Stacks: []string{"shop"}, Domains: []string{"*.w.test"}})
		admin.createsSite("shop_all", restricted, allow, "192.0.2.1")
		key.createsSite("shop_a", "a.w.test")
		key.hasLabel("shop_a", allow, "192.0.2.1")
		key.removes("shop_a", false)
		must[any](key, http.StatusForbidden, "POST", key.updatePath("shop_web"),
			site(t, "shop_web", "shop.test", "1", cluster.LabelDomainRedirect, "b.w.test"))

		contains(t, admin.updated(site(t, "shop_web", "c.w.test", "2"), ""), "https://c.w.test is open to everyone")
		must[any](admin, http.StatusOK, "POST", api.BeginRelease.Path("shop"), api.BeginRequest{})
		admin.updated(site(t, "shop_web", "shop.test", "3"), "")
		must[any](admin, http.StatusOK, "POST", api.RollBackStack.Path("shop"), api.RollbackRequest{To: 1})
		admin.hasLabel("shop_web", allow, "192.0.2.1")
	}
}

// The wildcard's pages would have the origin of the restricted ones, and could read them in a visitor's browser.
func TestAWildcardBesideTheRestrictedPathOfAnotherStack(t *testing.T) {
	for restricted, want := range map[string]int{
		"a.w.test/admin": http.StatusForbidden, "a.w.test": http.StatusCreated, "w.test/admin": http.StatusCreated,
	} {
		admin, _ := withLogins(t)
		key := admin.grant(cluster.Grant{Name: "wild", Stacks: []string{"shop"}, Domains: []string{"*.w.test"}})
		admin.createsSite("blog_admin", restricted, cluster.LabelStack, "blog", allow, "192.0.2.1")
		must[any](key, want, "POST", "/services/create", site(t, "shop_all", "*.w.test", "1"))
	}
}

func TestANameMovesBelowTheWildcardOfTheSameKey(t *testing.T) {
	admin, _ := withLogins(t)
	key := admin.grant(cluster.Grant{Name: "wild", Stacks: []string{"shop", "blog"}, Domains: []string{"*.w.test"}})
	key.createsSite("shop_a", "a.w.test")
	admin.createsSite("blog_all", "*.w.test", cluster.LabelStack, "blog")
	key.updated(site(t, "shop_a", "shop.test/a", "2"), "")
	key.createsSite("shop_b", "a.w.test")
}

func TestAWildcardIsNoTargetForARedirect(t *testing.T) {
	admin, _ := withLogins(t)
	must[any](admin, http.StatusBadRequest, "POST", "/services/create",
		site(t, "shop_all", "*.w.test", "1", cluster.LabelDomainRedirect, "old.test"))
	admin.createsSite("shop_all", "*.w.test:80,w.test", cluster.LabelDomainRedirect, "*.old.test")
}

func TestLogsOfAWildcard(t *testing.T) {
	admin, _ := withLogins(t)
	admin.createsSite("shop_all", "*.w.test")
	admin.createsSite("shop_a", "a.w.test:80,b.w.test/x")
	for asked, want := range map[string]string{
		"*.w.test": "shop_all", "c.w.test": "shop_all", "a.w.test": "shop_a", "b.w.test": "shop_a shop_all",
		"b.w.test/x": "shop_a", "w.test": "",
	} {
		_, services, _ := rules.Logs(admin.control.snapshot(), asked)
		var names []string
		for _, svc := range services {
			names = append(names, svc.Spec.Name)
		}
		if slices.Sort(names); strings.Join(names, " ") != want {
			t.Errorf("%s means %v, want %s", asked, names, want)
		}
	}
}
