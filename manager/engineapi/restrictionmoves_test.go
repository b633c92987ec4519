package engineapi

import (
	"net/http"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/orchestrator"
)

func TestARestrictionThatStaysBehindIsNamed(t *testing.T) {
	for _, g := range someRestrictions {
		for _, prunes := range []bool{false, true} {
			admin, _ := withLogins(t)
			admin.updated(site(t, "shop_web", "shop.test", "1", g[:]...), "")
			if prunes {
				must[any](admin, http.StatusOK, "POST", api.BeginRelease.Path("shop"), api.BeginRequest{})
				must[any](admin, http.StatusOK, "DELETE", "/services/shop_web", nil)
			} else {
				admin.updated(site(t, "shop_web", "", "1"), "")
			}
			contains(t, admin.do("POST", "/services/create", site(t, "shop_new", "shop.test", "1")).body,
				"shop.test is no longer protected")
			if said := admin.updated(site(t, "shop_new", "shop.test", "2"), ""); strings.Contains(said, "protected") {
				t.Errorf("%s: the next update warns again: %s", g, said)
			}
		}
	}
}

func TestAKeyMovesNoPathToAnotherRestriction(t *testing.T) {
	for _, g := range restrictionValues {
		admin, key := withLogins(t)
		admin.updated(site(t, "shop_web", "shop.test", "1", g[0], g[1]), "")
		must[any](admin, http.StatusCreated, "POST", "/services/create",
			site(t, "shop_admin", "prod.test/shop", "1", g[0], g[2]))
		both := site(t, "shop_admin", "prod.test/shop:80,shop.test/admin", "1")
		key.refusedAt("[miniswarm.domain]", "POST", key.updatePath("shop_admin"), both)
		admin.updated(site(t, "shop_web", "shop.test", "1", g[0], g[2]), "")
		key.updated(both, "")
		key.hasLabel("shop_admin", g[0], g[2])
	}
}

func TestARollbackDoesNotChooseBetweenRestrictions(t *testing.T) {
	for _, g := range restrictionValues {
		for _, other := range []string{"shop_admin", "shop_www"} { // before and after shop_web
			admin, _ := withLogins(t)
			admin.updated(site(t, "shop_web", "shop.test:80,admin.test", "1"), "")
			must[any](admin, http.StatusOK, "POST", api.BeginRelease.Path("shop"), api.BeginRequest{})
			admin.updated(site(t, "shop_web", "shop.test", "1", g[0], g[1]), "")
			must[any](admin, http.StatusCreated, "POST", "/services/create", site(t, other, "admin.test", "1", g[0], g[2]))
			back := api.RollbackRequest{To: 1}
			contains(t, admin.do("POST", api.RollBackStack.Path("shop"), back).body, g[0]+" differ")
			admin.updated(site(t, "shop_web", "shop.test", "1", g[0], g[2]), "")
			must[any](admin, http.StatusOK, "POST", api.RollBackStack.Path("shop"), back)
			admin.hasLabel("shop_web", g[0], g[2])
		}
	}
}

func TestARollbackBringsBackANarrowerList(t *testing.T) {
	for _, c := range [][3]string{ // earlier, present, wanted
		{"10.0.0.0/8", "0.0.0.0/0", "10.0.0.0/8"},
		{"10.0.0.1,192.0.2.1", "192.0.2.0/24,10.0.0.0/8", "10.0.0.1,192.0.2.1"},
		{"10.0.0.0/8", "10.0.0.0/16", "10.0.0.0/16"},
		{"10.0.0.1,192.0.2.1", "10.0.0.0/8", "10.0.0.0/8"},
		{"2001:db8::1", "0.0.0.0/0", "0.0.0.0/0"},
	} {
		for _, how := range []string{"service", "stack", "automatic"} {
			admin, _ := withLogins(t)
			admin.updated(site(t, "shop_web", "shop.test", "1", allow, c[0]), "")
			must[any](admin, http.StatusOK, "POST", api.BeginRelease.Path("shop"), api.BeginRequest{})
			spec := site(t, "shop_web", "shop.test", "2", allow, c[1], password, "logins")
			spec.UpdateConfig = &swarm.UpdateConfig{FailureAction: swarm.UpdateFailureActionRollback}
			admin.updated(spec, "")
			said := ""
			switch how {
			case "service":
				said = admin.updated(spec, "&rollback=previous")
			case "stack":
				said = admin.do("POST", api.RollBackStack.Path("shop"), api.RollbackRequest{To: 1}).body
			default:
				svc := *admin.control.snapshot().ServiceNamed("shop_web")
				svc.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateUpdating}
				admin.control.put(t, orchestrator.FailUpdate(admin.control.snapshot(), &svc, ""))
			}
			admin.hasLabel("shop_web", allow, c[2])
			admin.hasLabel("shop_web", password, "logins")
			if how != "automatic" && strings.Contains(said,
				"keeps the access restriction --domain-allow") != (c[2] == c[1]) {
				t.Errorf("%s: the rollback of the %s says: %s", c, how, said)
			}
		}
	}
}

func TestARollbackNamesThePathThatItOpens(t *testing.T) {
	admin, _ := withLogins(t)
	must[any](admin, http.StatusCreated, "POST", "/services/create", site(t, "shop_api", "shop.test/api", "1"))
	without := site(t, "shop_api", "", "2")
	admin.updated(without, "")
	admin.updated(site(t, "shop_web", "shop.test", "1", allow, "192.0.2.1"), "")
	contains(t, admin.updated(without, "&rollback=previous"), "shop.test/api is open to everyone")
}

func TestARollbackThatClosesASiteDoesNotCallItOpen(t *testing.T) {
	admin, _ := withLogins(t)
	admin.updated(site(t, "shop_web", "shop.test", "1", allow, "192.0.2.1"), "")
	must[any](admin, http.StatusOK, "POST", api.BeginRelease.Path("shop"), api.BeginRequest{})
	must[any](admin, http.StatusOK, "DELETE", "/services/shop_web", nil)
	must[any](admin, http.StatusCreated, "POST", "/services/create", site(t, "shop_new", "shop.test", "1"))
	said := admin.do("POST", api.RollBackStack.Path("shop"), api.RollbackRequest{To: 1}).body
	if admin.hasLabel("shop_web", allow, "192.0.2.1"); strings.Contains(said, "open to everyone") {
		t.Errorf("the site is closed again, but: %s", said)
	}
}
