package engineapi

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/dryrun"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// closures has the three ways to close a service. Each works on the spec of [openSite].
var closures = map[string]func(*swarm.ServiceSpec){
	allow:     func(s *swarm.ServiceSpec) { s.Labels[allow] = "192.0.2.1" },
	password:  func(s *swarm.ServiceSpec) { s.Labels[password] = "own" },
	"address": func(s *swarm.ServiceSpec) { s.EndpointSpec.Ports[0].Protocol = "tcp@127.0.0.1" },
}

// openSite returns a spec with a domain and a port. A file refers to its network by name, and a command by id.
func openSite(t *testing.T, name, network string, version int) swarm.ServiceSpec {
	spec := site(t, name, "shop.test", fmt.Sprint(version))
	spec.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{{Target: network}}
	spec.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{{PublishedPort: 8080, TargetPort: 80}}}
	spec.UpdateConfig = &swarm.UpdateConfig{FailureAction: swarm.UpdateFailureActionRollback}
	return spec
}

func (w *world) isClosed(service string) bool {
	spec := w.control.snapshot().ServiceNamed(service).Spec
	return spec.Labels[allow]+spec.Labels[password] != "" || spec.EndpointSpec.Ports[0].Protocol != "tcp"
}

// release runs the requests of a deployment, which gets its header.
func (w *world) release(requests func(header ...string)) {
	r := must[api.Release](w, http.StatusOK, "POST", api.BeginRelease.Path("shop"), api.BeginRequest{})
	requests(api.HeaderRelease, r.ID)
	must[any](w, http.StatusOK, "POST", api.ReportRelease.Path("shop", r.ID),
		api.ReleaseReport{State: "succeeded", Written: true})
}

func (w *world) write(path string, spec swarm.ServiceSpec, header ...string) {
	w.t.Helper()
	if a := w.do("POST", path, spec, header...); a.status >= 300 {
		w.t.Fatalf("%s: %s", path, a.body)
	}
}

// rollBack rolls shop_web back in one of three ways. The stack returns to its newest release before the last.
func (w *world) rollBack(how string) {
	w.t.Helper()
	svc := w.control.snapshot().ServiceNamed("shop_web")
	switch how {
	case "service-rollback":
		w.updated(svc.Spec, "&rollback=previous")
	case "stack-rollback":
		must[any](w, http.StatusOK, "POST", api.RollBackStack.Path("shop"), api.RollbackRequest{})
	case "automatic-rollback":
		w.control.put(w.t, orchestrator.FailUpdate(w.control.snapshot(), svc, ""))
	default:
		w.t.Fatalf("unknown step %s", how)
	}
}

// A step that ends in "+" has the closure in its spec. "docker" is 'docker stack deploy', and "flag" any update of the
// stored spec, such as scaling.
func TestClosedStaysClosed(t *testing.T) {
	const all, none = allow + password + "address", ""
	for steps, closed := range map[string]string{
		"flag+ release":                               all,
		"flag+ release release":                       all,
		"flag+ docker docker":                         all,
		"flag+ key release":                           all,
		"flag+ flag+ release flag+ release":           all,
		"flag+ release flag release":                  none,
		"flag+ release+ release":                      none,
		"release+ release":                            none,
		"release+ flag+ release":                      none,
		"release+ release flag+ release":              all,
		"release+ flag flag+ release":                 all,
		"release+ docker":                             "address", // Docker drops the addresses of the file
		"release+ docker release":                     none,
		"release+ key":                                allow + password, // a key removes none of these two
		"flag+ service-rollback":                      all,
		"flag+ automatic-rollback":                    all,
		"release+ stack-rollback":                     all,
		"release+ stack-rollback release":             none,
		"flag+ release stack-rollback":                all,
		"flag+ replace":                               all,
		"flag+ replace release":                       all,
		"release+ replace+ stack-rollback":            all,
		"replace+ stack-rollback":                     all,
		"release+ release service-rollback":           all,
		"release+ release automatic-rollback release": none,
	} {
		for kind, closure := range closures {
			t.Run(steps+" "+kind, func(t *testing.T) {
				admin, key := withLogins(t)
				name := "shop_web"
				for i, step := range strings.Fields("release " + steps) {
					step, closes := strings.CutSuffix(step, "+")
					spec := openSite(t, name, "shop_default", i)
					if closes {
						closure(&spec)
					}
					update := func(w *world) func(...string) {
						return func(header ...string) { w.write(w.updatePath(name), spec, header...) }
					}
					switch step {
					case "flag":
						spec.TaskTemplate.Networks[0].Target = "shopnet"
						update(admin)()
					case "docker":
						update(admin)()
					case "release":
						admin.release(update(admin))
					case "key":
						key.release(update(key))
					case "replace":
						admin.release(func(header ...string) {
							must[any](admin, http.StatusOK, "DELETE", "/services/"+name, nil)
							spec.Name = "shop_new"
							admin.write("/services/create", spec, header...)
						})
					default:
						admin.rollBack(step)
					}
					if name = "shop_new"; admin.control.snapshot().ServiceNamed(name) == nil {
						name = "shop_web"
					}
				}
				if got := admin.isClosed(name); got != strings.Contains(closed, kind) {
					t.Errorf("closed: %t", got)
				}
			})
		}
	}
}

func TestADryRunSaysWhatStaysClosed(t *testing.T) {
	for kind, closure := range closures {
		admin, _ := withLogins(t)
		byFlag := openSite(t, "shop_web", "shopnet", 1)
		closure(&byFlag)
		admin.updated(byFlag, "")
		plan := must[dryrun.Response](admin, http.StatusOK, "POST", api.Plan.Path(),
			planOf(dryrun.Service{ID: "shop_web", Spec: openSite(t, "shop_web", "shop_default", 1)})).Services[0]
		if plan.Action != "none" || !strings.Contains(fmt.Sprint(plan.Notes), "service shop_web keeps the") {
			t.Errorf("%s: %+v", kind, plan)
		}
	}
}

// The tasks of the earlier version have the open port, and must not count as up to date.
func TestARollbackThatKeepsAnAddressIsANewVersion(t *testing.T) {
	for _, how := range []string{"service-rollback", "automatic-rollback"} {
		admin, _ := withLogins(t)
		spec := openSite(t, "shop_web", "shopnet", 1)
		admin.updated(spec, "")
		closures["address"](&spec)
		admin.updated(spec, "")
		before := admin.control.snapshot().ServiceNamed("shop_web")
		admin.rollBack(how)
		now := admin.control.snapshot().ServiceNamed("shop_web").SpecVersion
		if now == before.SpecVersion || now == before.PreviousSpecVersion {
			t.Errorf("%s reuses the version %d", how, now.Index)
		}
	}
}

func TestEveryRollbackKeepsTheNewestLogin(t *testing.T) {
	for _, how := range []string{"service-rollback", "automatic-rollback", "stack-rollback"} {
		for _, c := range []struct {
			image, want string
			byKey       bool
		}{
			{"a.test/private:2", "newer", false},
			{"a.test/private2:1", "newer", false},
			{"b.test/private:2", "older", false},
			{"a.test/private:2", "newer", true},
			{"a.test/private2:1", "older", true}, // a key uses a stored login only for its repository
		} {
			admin, key := withLogins(t)
			for i, version := range [][2]string{{"a.test/private:1", "older"}, {c.image, "newer"}} {
				spec := openSite(t, "shop_web", "shop_default", i)
				spec.TaskTemplate.ContainerSpec.Image = version[0]
				admin.release(func(header ...string) {
					admin.write(admin.updatePath("shop_web"), spec, append(header, headerRegistryAuth, version[1])...)
				})
			}
			before := admin.control.snapshot().ServiceNamed("shop_web")
			if c.byKey && how == "automatic-rollback" {
				continue
			} else if c.byKey {
				key.rollBack(how)
			} else {
				admin.rollBack(how)
			}
			svc := admin.control.snapshot().ServiceNamed("shop_web")
			if svc.RegistryAuth != c.want || c.want == "newer" && svc.SpecVersion == before.PreviousSpecVersion {
				t.Errorf("%s, %+v: the login is %q, in version %d", how, c, svc.RegistryAuth, svc.SpecVersion.Index)
			}
		}
	}
}

func TestAServiceOnANodesBridgeStaysClosed(t *testing.T) {
	for kind, closure := range closures {
		admin, _ := withLogins(t)
		write := func(closes bool, header ...string) {
			spec := openSite(t, "shop_web", "", 1)
			if spec.TaskTemplate.Networks = nil; closes {
				closure(&spec)
			}
			admin.write(admin.updatePath("shop_web"), spec, header...)
		}
		write(true)
		admin.release(func(header ...string) {
			write(true, append(header, api.HeaderStoredSpec, "true")...) // it frees a port first
			write(false, header...)
		})
		if !admin.isClosed("shop_web") {
			t.Errorf("%s: a release has opened it", kind)
		}
		if write(false); admin.isClosed("shop_web") {
			t.Errorf("%s: a flag does not open it", kind)
		}
	}
}

func TestAnUnchangedFileDoesNotWidenAnAllowlist(t *testing.T) {
	admin, _ := withLogins(t)
	const wide, narrow, other = "192.0.2.0/24", "192.0.2.1", "198.51.100.0/24"
	for i, step := range []struct{ network, value, want string }{ // a file has the network's name
		{"shop_default", wide, wide}, {"shopnet", narrow, narrow}, {"shopnet", narrow, narrow},
		{"shop_default", wide, narrow}, {"shop_default", wide, narrow},
		{"shop_default", other, other}, {"shop_default", wide, wide},
		{"shopnet", "0.0.0.0/0", "0.0.0.0/0"}, {"shop_default", wide, wide},
	} {
		spec := openSite(t, "shop_web", step.network, i)
		spec.Labels[allow] = step.value
		admin.write(admin.updatePath("shop_web"), spec)
		if got := admin.control.snapshot().ServiceNamed("shop_web").Spec.Labels[allow]; got != step.want {
			t.Errorf("step %d: %s, want %s", i, got, step.want)
		}
	}
}

func TestAFurtherPortGetsNoHostAddress(t *testing.T) {
	admin, _ := withLogins(t)
	spec := openSite(t, "shop_web", "shopnet", 1)
	closures["address"](&spec)
	admin.write(admin.updatePath("shop_web"), spec)
	spec.TaskTemplate.Networks[0].Target = "shop_default"
	spec.EndpointSpec.Ports = append(spec.EndpointSpec.Ports, swarm.PortConfig{PublishedPort: 9090, TargetPort: 80})
	admin.release(func(header ...string) { admin.write(admin.updatePath("shop_web"), spec, header...) })
	if ports := admin.control.snapshot().ServiceNamed("shop_web").Spec.EndpointSpec.Ports; ports[1].Protocol != "tcp" {
		t.Errorf("the ports are %+v", ports)
	}
}

func TestWhatARollbackBringsBackIsStillClosed(t *testing.T) {
	for kind, closure := range closures {
		for _, prunes := range []bool{false, true} {
			admin, _ := withLogins(t)
			write := func(spec swarm.ServiceSpec, header ...string) {
				admin.write(admin.updatePath("shop_web"), spec, header...)
			}
			admin.release(func(header ...string) { write(openSite(t, "shop_web", "shop_default", 1), header...) })
			open := outcome.NewestRelease(admin.control.snapshot(), "shop").Number
			byFlag := openSite(t, "shop_web", "shopnet", 1)
			closure(&byFlag)
			write(byFlag)
			admin.release(func(header ...string) {
				hidden := openSite(t, "shop_web", "shop_default", 2)
				hidden.EndpointSpec = nil
				if delete(hidden.Labels, cluster.LabelDomain); prunes {
					must[any](admin, http.StatusOK, "DELETE", "/services/shop_web", nil)
					hidden.Name = "shop_other"
					admin.write("/services/create", hidden, header...)
				} else {
					write(hidden, header...)
				}
			})
			must[any](admin, http.StatusOK, "POST", api.RollBackStack.Path("shop"), api.RollbackRequest{To: open})
			if !admin.isClosed("shop_web") {
				t.Errorf("%s, pruned %t: it is open again", kind, prunes)
			}
		}
	}
}
