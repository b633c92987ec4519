package engineapi

import (
	"net/http"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/admission/dryrun"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/https/rules"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// restrictionValues has each access restriction with a value that a key may write, and another one.
var restrictionValues = [][3]string{{allow, "192.0.2.1", "192.0.2.2"}, {password, "own", "shop_own"}}

// removes checks, with the dry run and for real, whether the key can remove a service.
func (w *world) removes(service string, may bool) {
	w.t.Helper()
	plan := dryrun.Request{Remove: []string{service}}
	if !may {
		w.refusedAt("[miniswarm.domain]", "POST", api.Plan.Path(), plan)
		w.refusedAt("[miniswarm.domain]", "DELETE", "/services/"+service, nil)
		return
	}
	must[any](w, http.StatusOK, "POST", api.Plan.Path(), plan)
	must[any](w, http.StatusOK, "DELETE", "/services/"+service, nil)
}

func TestARestrictionKeepsItsAuthor(t *testing.T) {
	begin := func(w *world) { must[any](w, http.StatusOK, "POST", api.BeginRelease.Path("shop"), api.BeginRequest{}) }
	back := func(w *world) {
		must[any](w, http.StatusOK, "POST", api.RollBackStack.Path("shop"), api.RollbackRequest{To: 1})
	}
	// In each step, author has set the restriction of file, and w is the administrator or the key.
	steps := map[string]func(author, w *world, file func(name, version string) swarm.ServiceSpec){
		"the same file": func(_, w *world, file func(string, string) swarm.ServiceSpec) {
			w.updated(file("shop_web", "1"), "")
		},
		"scaling": func(_, w *world, file func(string, string) swarm.ServiceSpec) {
			spec := file("shop_web", "1")
			spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(2))}
			w.updated(spec, "")
		},
		"service rollback": func(_, w *world, file func(string, string) swarm.ServiceSpec) {
			w.updated(file("shop_web", "1"), "&rollback=previous")
		},
		"stack rollback": func(author, w *world, file func(string, string) swarm.ServiceSpec) {
			begin(author)
			author.updated(file("shop_web", "2"), "")
			back(w)
		},
		"automatic rollback": func(_, w *world, file func(string, string) swarm.ServiceSpec) {
			spec := file("shop_web", "2")
			spec.UpdateConfig = &swarm.UpdateConfig{FailureAction: swarm.UpdateFailureActionRollback}
			w.updated(spec, "")
			svc := *w.control.snapshot().ServiceNamed("shop_web")
			svc.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateUpdating}
			w.control.put(w.t, orchestrator.FailUpdate(w.control.snapshot(), &svc, ""))
		},
		"a new name is rolled back": func(author, _ *world, file func(string, string) swarm.ServiceSpec) {
			begin(author)
			author.removes("shop_web", true)
			must[any](author, http.StatusCreated, "POST", "/services/create", file("shop_new", "1"))
			back(author)
		},
	}
	for name, step := range steps {
		t.Run(name, func(t *testing.T) {
			for _, g := range restrictionValues {
				for _, who := range [][2]bool{{false, false}, {false, true}, {true, false}, {true, true}} {
					admin, key := withLogins(t)
					isKey := map[bool]*world{false: admin, true: key}
					file := func(name, version string) swarm.ServiceSpec { return site(t, name, "shop.test", version, g[:2]...) }
					isKey[who[0]].updated(file("shop_web", "1"), "")
					step(isKey[who[0]], isKey[who[1]], file)
					key.hasLabel("shop_web", g[0], g[1])
					key.removes("shop_web", who[0])
				}
			}
		})
	}
	_, key := withLogins(t)
	key.updated(site(t, "shop_web", "shop.test", "1", allow, "192.0.2.1"), "")
	begin(key)
	key.removes("shop_web", true)
	must[any](key, http.StatusCreated, "POST", "/services/create", site(t, "shop_worker", "", "1"))
	back(key)
	key.removes("shop_web", true)
}

func TestAKeyManagesItsOwnRestriction(t *testing.T) {
	for _, g := range restrictionValues {
		_, key := withLogins(t)
		key.updated(site(t, "shop_web", "shop.test", "1", g[0], g[1]), "")
		key.updated(site(t, "shop_web", "shop.test", "1", g[0], g[2]), "")
		contains(t, key.updated(site(t, "shop_web", "shop.test", "2"), ""), "keeps the access restriction")
		key.hasLabel("shop_web", g[0], g[2])
		must[any](key, http.StatusNoContent, "GET", api.StackAccess.Path("shop")+"?remove=true", nil)
		must[any](key, http.StatusOK, "POST", api.BeginRelease.Path("shop"), api.BeginRequest{})
		key.removes("shop_web", true)
		renamed := site(t, "shop_new", "shop.test", "1", g[0], g[1])
		must[any](key, http.StatusCreated, "POST", "/services/create", renamed)
		key.hasLabel("shop_new", g[0], g[1])
		key.removes("shop_new", true)

		// The dry run knows the author of what it has planned before.
		must[any](key, http.StatusOK, "POST", api.Plan.Path(), dryrun.Request{Services: []dryrun.Service{
			{Spec: renamed},
			{ID: "shop_new", Spec: site(t, "shop_new", "shop.test/a", "1", g[0], g[2])},
			{ID: "shop_new", Spec: site(t, "shop_new", "shop.test/b", "1", g[0], g[1])},
		}})
	}
}

func TestAnAdministratorsRestrictionWinsOverTheKeysFile(t *testing.T) {
	for _, g := range restrictionValues {
		admin, key := withLogins(t)
		file := site(t, "shop_web", "shop.test", "1", g[0], g[1])
		key.updated(file, "")
		must[any](key, http.StatusCreated, "POST", "/services/create", site(t, "shop_api", "shop.test/a", "1", g[0], g[1]))
		moved := site(t, "shop_api", "prod.test/shop", "1", g[0], g[1])
		key.updated(moved, "")
		admin.updated(site(t, "shop_web", "shop.test", "1", g[0], g[2]), "")
		key.refusedAt(g[0]+"]", "POST", api.Plan.Path(), planOf(dryrun.Service{ID: "shop_web", Spec: file}))
		contains(t, key.do("POST", key.updatePath("shop_web"), file).message(),
			"'miniswarm service update "+rules.Flag(g[0])+" VALUE shop_web'")
		key.hasLabel("shop_web", g[0], g[2])
		key.removes("shop_web", false)

		key.refusedAt("[miniswarm.domain]", "POST", key.updatePath("shop_api")+"&rollback=previous", moved)
		key.refusedAt("[miniswarm.domain]", "POST", key.updatePath("shop_api"),
			site(t, "shop_api", "shop.test/a", "1", g[0], g[1]))
		key.updated(site(t, "shop_api", "shop.test/a", "1", g[0], g[2]), "")
		key.removes("shop_api", false)
	}
}

func TestAKeyDoesNotChangeAnAdministratorsLogins(t *testing.T) {
	admin, key := withLogins(t)
	plan := dryrun.Request{Secrets: []dryrun.Object{{ID: "next", Name: "shop_own"}}}
	key.updated(site(t, "shop_web", "shop.test", "1", password, "shop_own"), "")
	must[any](key, http.StatusOK, "POST", api.Plan.Path(), plan)
	admin.updated(site(t, "shop_web", "shop.test", "1", password, "own"), "")
	key.refusedAt("Name", "POST", api.Plan.Path(), plan)
	must[any](key, http.StatusBadRequest, "DELETE", "/secrets/own", nil)
}

func TestARestrictionWithoutAnAuthorIsTheAdministrators(t *testing.T) {
	for _, g := range someRestrictions {
		admin, key := withLogins(t)
		file := site(t, "shop_web", "shop.test", "1", g[:]...)
		admin.updated(file, "")
		stored := *admin.control.snapshot().ServiceNamed("shop_web")
		stored.GuardAuthors = nil // as an older version has stored it
		admin.control.put(t, &stored)
		admin.updated(file, "")
		key.updated(site(t, "shop_web", "shop.test", "2"), "")
		key.updated(file, "")
		key.refusedAt(g[0]+"]", "POST", key.updatePath("shop_web"),
			site(t, "shop_web", "shop.test", "2", allow, "192.0.2.2", password, "shop_own"))
		key.hasLabel("shop_web", g[0], g[1])
		key.removes("shop_web", false)
	}
}

func TestAKeyMayWriteTheSameAllowlistDifferently(t *testing.T) {
	admin, key := withLogins(t)
	admin.updated(site(t, "shop_web", "shop.test", "1", allow, "192.0.2.1,10.0.0.0/8"), "")
	key.updated(site(t, "shop_web", "shop.test", "1", allow, "10.0.0.0/8, 192.0.2.1/32"), "")
	key.removes("shop_web", false)
}

func TestARollbackKeepsTheOwnersValueDeployable(t *testing.T) {
	for _, how := range []string{"service", "stack"} {
		for _, byKey := range []bool{false, true} {
			admin, key := withLogins(t)
			owner, other := key, admin
			if byKey {
				owner, other = admin, key
			}
			owner.updated(site(t, "shop_web", "shop.test", "1", allow, "192.0.2.1"), "")
			must[any](owner, http.StatusOK, "POST", api.BeginRelease.Path("shop"), api.BeginRequest{})
			wider := site(t, "shop_web", "shop.test", "2", allow, "192.0.2.0/24")
			owner.updated(wider, "")
			if how == "service" {
				other.updated(wider, "&rollback=previous")
			} else {
				must[any](other, http.StatusOK, "POST", api.RollBackStack.Path("shop"), api.RollbackRequest{To: 1})
			}
			key.updated(wider, "")
		}
	}
}

func TestAnAdministratorTakesOverByRepeatingTheValue(t *testing.T) {
	admin, key := withLogins(t)
	file := site(t, "shop_web", "shop.test", "1", allow, "192.0.2.1")
	key.updated(file, "")
	contains(t, admin.do("POST", admin.updatePath("shop_web"), file, api.HeaderRestrict, allow).body,
		"belonged to a deploy key")
	key.removes("shop_web", false)
}

func TestAFailedUpdateLeavesNoRestrictedDomainToAKey(t *testing.T) {
	admin, _ := withLogins(t)
	spec := site(t, "shop_web", "shop.test:80,new.test", "2", allow, "192.0.2.1")
	spec.UpdateConfig = &swarm.UpdateConfig{FailureAction: swarm.UpdateFailureActionRollback}
	admin.updated(spec, "")
	endsAs := func(want swarm.UpdateState) {
		t.Helper()
		svc := *admin.control.snapshot().ServiceNamed("shop_web")
		svc.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateUpdating}
		if got := orchestrator.FailUpdate(admin.control.snapshot(), &svc, "").UpdateStatus; got.State != want {
			t.Errorf("the update is %s, want %s: %s", got.State, want, got.Message)
		}
	}
	endsAs(swarm.UpdateStatePaused)
	must[any](admin, http.StatusNoContent, "DELETE", api.RemoveGrant.Path("ci"), nil)
	endsAs(swarm.UpdateStateRollbackStarted)
}

func TestAKeysRequestToRemoveARestrictionFails(t *testing.T) {
	admin, key := withLogins(t)
	open := site(t, "shop_web", "shop.test", "1")
	admin.updated(site(t, "shop_web", "shop.test", "1", allow, "192.0.2.1"), "")
	a := key.do("POST", key.updatePath("shop_web"), open, api.HeaderRestrict, allow)
	if a.status != http.StatusForbidden {
		t.Errorf("the removal gets %d: %s", a.status, a.body)
	}
}

func TestARollbackNamesTheRestrictionThatItRestores(t *testing.T) {
	admin, key := withLogins(t)
	const note = "gets its earlier --domain-allow back"
	open := site(t, "shop_web", "shop.test", "2")
	admin.updated(site(t, "shop_web", "shop.test", "1", allow, "192.0.2.1"), "")
	must[any](admin, http.StatusOK, "POST", api.BeginRelease.Path("shop"), api.BeginRequest{})
	admin.updated(open, "")
	contains(t, key.updated(open, "&rollback=previous"), note)
	admin.updated(open, "")
	contains(t, key.do("POST", api.RollBackStack.Path("shop"), api.RollbackRequest{To: 1}).body, note)
}
