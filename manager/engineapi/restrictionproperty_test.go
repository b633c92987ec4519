package engineapi

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/https/rules"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// The test mixes random operations of an administrator, a deploy key and the leader. It checks against the rules that
// the proxies would get, and never reads who is recorded as the owner of a restriction.
func TestNoKeyAdmitsWhomAnAdministratorExcluded(t *testing.T) {
	first := testseed.First(t)
	seeds := uint64(100)
	switch {
	case testing.Short():
		seeds = 10
	case os.Getenv("MINISWARM_TEST_ALL") != "":
		seeds = 500
	}
	for seed := first; seed < first+seeds && !t.Failed(); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			m := newAccessModel(t, seed)
			for range 150 {
				m.step()
			}
			if m.keyWrites == 0 {
				t.Errorf("the key has changed nothing:\n%s", strings.Join(m.trace, "\n"))
			}
		})
	}
}

var (
	modelServices = []string{"shop_web", "shop_web", "shop_api", "shop_api", "shop_new", "blog_web"}
	modelRoutes   = []string{"shop.test", "shop.test/a", "shop.test/a/b", "other.test"}
	modelValues   = map[string][]string{
		allow:    {"192.0.2.1", "192.0.2.2", "192.0.2.0/24", "0.0.0.0/0"},
		password: {"logins", "own", "shop_own"},
	}
	modelVisitors = map[string][]string{allow: {"192.0.2.1", "192.0.2.2", "203.0.113.1"}, password: {"ann", "bob", ""}}
)

// visit is a request as one restriction sees it. The visitor is an address or a user.
type visit struct{ url, label, visitor string }

// visitResult is what becomes of a visit. Service and route are empty if nothing serves it.
type visitResult struct {
	service, route string
	admitted       bool
}

type accessModel struct {
	t          *testing.T
	rand       *rand.Rand
	admin, key *world
	// excluded has the visits that the administrator's last settings exclude.
	excluded  map[visit]bool
	trace     []string
	keyWrites int
}

func newAccessModel(t *testing.T, seed uint64) *accessModel {
	admin, _ := withLogins(t)
	admin.api = nil // many of these requests fail with a status that Docker does not document
	must[any](admin, http.StatusNoContent, "DELETE", api.RemoveGrant.Path("ci"), nil)
	m := &accessModel{t: t, rand: rand.New(rand.NewPCG(seed, 0)), admin: admin, excluded: map[visit]bool{}}
	m.restrict(admin) // before there is a key
	return m
}

func (m *accessModel) pick(from []string) string { return from[m.rand.IntN(len(from))] }

func (m *accessModel) step() {
	operations := []func(*world){
		m.deploy, m.deploy, m.deploy, m.restrict, m.restrict, m.scale, m.rollBackService, m.rollBackStack, m.remove,
		m.writeSecret,
	}
	operation := operations[m.rand.IntN(len(operations))]
	switch n := m.rand.IntN(100); {
	case m.key == nil && n < 50:
		m.key = m.admin.grant(cluster.Grant{Name: "ci", Stacks: []string{"shop", "blog"}, Domains: modelRoutes})
		m.trace = append(m.trace, "the key is created")
	case m.key == nil || n < 25:
		operation(m.admin)
	case n < 27:
		m.send(m.admin, "DELETE", api.RemoveGrant.Path("ci"), nil)
		m.key = nil
	case n < 30:
		m.forgetAuthors()
	case n < 40:
		m.failUpdate()
	default:
		operation(m.key)
	}
	for v, result := range m.visits() {
		if result.admitted && m.excluded[v] {
			m.t.Fatalf("%s admits %+v after:\n%s", result.service, v, strings.Join(m.trace, "\n"))
		}
	}
}

// visits returns the result of every possible visit.
func (m *accessModel) visits() map[visit]visitResult {
	snap, results := m.admin.control.snapshot(), map[visit]visitResult{}
	for svc := range snap.Services() {
		r, _ := rules.Of(snap, svc) // r.Closed says that the secret is missing
		admits := map[string]func(string) bool{
			password: func(user string) bool { return r.Logins == nil && !r.Closed || r.Logins[user] != "" },
			allow: func(addr string) bool {
				has := func(p netip.Prefix) bool { return p.Contains(netip.MustParseAddr(addr)) }
				return r.Allow == nil || slices.ContainsFunc(r.Allow, has)
			},
		}
		for _, d := range r.Domains {
			route := d.Name + d.Path
			for _, v := range visitsBelow(route) {
				if len(route) > len(results[v].route) {
					results[v] = visitResult{svc.Spec.Name, route, admits[v.label](v.visitor)}
				}
			}
		}
	}
	return results
}

func visitsBelow(route string) (visits []visit) {
	for _, url := range modelRoutes {
		for label, visitors := range modelVisitors {
			for _, visitor := range visitors {
				if strings.HasPrefix(url, route) {
					visits = append(visits, visit{url, label, visitor})
				}
			}
		}
	}
	return visits
}

// send makes a request, and reports whether it has succeeded. An administrator may admit visitors and reroute them.
func (m *accessModel) send(w *world, method, path string, body any, header ...string) bool {
	before, modified := m.visits(), w.control.snapshot().Modified(cluster.KindService)
	if w.do(method, path, body, header...).status >= http.StatusBadRequest {
		return false
	}
	switch b := body.(type) {
	case swarm.ServiceSpec:
		body = b.Annotations
	case swarm.SecretSpec:
		body = fmt.Sprintf("%s %.3s", b.Name, b.Data)
	case api.ContentRequest:
		body = fmt.Sprintf("%.3s", b.Data)
	}
	m.trace = append(m.trace, fmt.Sprintf("administrator=%t %s %s %v", w == m.admin, method, path, body))
	if w == m.admin {
		after := m.visits()
		maps.DeleteFunc(m.excluded, func(v visit, _ bool) bool {
			return after[v].admitted || after[v].route != before[v].route
		})
	} else if w.control.snapshot().Modified(cluster.KindService) != modified {
		m.keyWrites++
	}
	return true
}

// write creates or updates a service. If the administrator sets a restriction by that, it notes who is excluded.
func (m *accessModel) write(w *world, spec swarm.ServiceSpec, explicit string) {
	path, before := "/services/create", map[string]string{}
	if old := w.control.snapshot().ServiceNamed(spec.Name); old != nil {
		path, before = w.updatePath(spec.Name), old.Spec.Labels
	}
	if !m.send(w, "POST", path, spec, api.HeaderRestrict, explicit) || w != m.admin {
		return
	}
	for v, result := range m.visits() {
		isSet := v.label == explicit || spec.Labels[v.label] != before[v.label]
		if isSet && result.service == spec.Name && !result.admitted {
			m.excluded[v] = true
		}
	}
}

// someService returns a copy of a stored service, or nil.
func (m *accessModel) someService() *cluster.Service {
	stored := m.admin.control.snapshot().ServiceNamed(m.pick(modelServices))
	if stored == nil {
		return nil
	}
	svc := *stored
	svc.Spec.Labels = maps.Clone(svc.Spec.Labels)
	return &svc
}

func (m *accessModel) deploy(w *world) {
	var routes []string
	for range m.rand.IntN(3) {
		routes = append(routes, m.pick(modelRoutes))
	}
	spec := site(m.t, m.pick(modelServices), strings.Join(slices.Compact(routes), ":80,"), fmt.Sprint(len(m.trace)))
	stack, _, _ := strings.Cut(spec.Name, "_")
	spec.Labels[cluster.LabelStack] = stack
	for _, label := range domain.Restrictions {
		if m.rand.IntN(4) == 0 {
			spec.Labels[label] = m.pick(modelValues[label])
		}
	}
	spec.UpdateConfig = &swarm.UpdateConfig{FailureAction: swarm.UpdateFailureActionRollback}
	if m.rand.IntN(2) == 0 { // as with docker stack deploy
		m.write(w, spec, "")
		return
	}
	release := must[api.Release](w, http.StatusOK, "POST", api.BeginRelease.Path(stack), api.BeginRequest{})
	m.write(w, spec, "")
	report := api.ReleaseReport{State: cluster.ReleaseSucceeded, Written: true}
	m.send(w, "POST", api.ReportRelease.Path(stack, release.ID), report)
}

// restrict does what 'service update --domain-allow' and '--domain-password' do.
func (m *accessModel) restrict(w *world) {
	svc, label := m.someService(), m.pick(domain.Restrictions)
	if svc == nil {
		return
	}
	svc.Spec.Labels[label] = m.pick(modelValues[label])
	if m.rand.IntN(4) == 0 {
		delete(svc.Spec.Labels, label)
	}
	m.write(w, svc.Spec, label)
}

func (m *accessModel) scale(w *world) {
	if svc := m.someService(); svc != nil {
		svc.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(m.rand.Uint64N(3))}
		m.write(w, svc.Spec, "")
	}
}

func (m *accessModel) rollBackService(w *world) {
	if svc := m.someService(); svc != nil {
		m.send(w, "POST", w.updatePath(svc.Spec.Name)+"&rollback=previous", svc.Spec)
	}
}

func (m *accessModel) rollBackStack(w *world) {
	newest := 0
	for r := range w.control.snapshot().Releases() {
		newest = max(newest, r.Number)
	}
	m.send(w, "POST", api.RollBackStack.Path("shop"), api.RollbackRequest{To: max(1, newest-m.rand.IntN(5))})
}

func (m *accessModel) remove(w *world) {
	m.send(w, "DELETE", "/services/"+m.pick(modelServices), nil)
}

// writeSecret replaces credentials, or creates or removes a secret that hides the one outside the stack.
func (m *accessModel) writeSecret(w *world) {
	name := m.pick([]string{"shop_own", "shop_own", "shop_logins", "blog_own", "blog_logins"})
	stack, _, _ := strings.Cut(name, "_")
	data := []byte(m.pick([]string{"ann", "bob"}) + ":$2y$05$" + strings.Repeat("a", 53))
	if m.rand.IntN(4) == 0 {
		m.send(w, "DELETE", "/secrets/"+name, nil)
	} else if !m.send(w, "POST", api.SecretContent.Path(name), api.ContentRequest{Data: data}) {
		m.send(w, "POST", "/secrets/create", swarm.SecretSpec{Annotations: inStack(stack, name), Data: data})
	}
}

// failUpdate lets the leader roll back. A key can bring that about, even for an administrator's update.
func (m *accessModel) failUpdate() {
	if svc := m.someService(); svc != nil {
		svc.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStateUpdating}
		svc = orchestrator.FailUpdate(m.admin.control.snapshot(), svc, "")
		m.admin.control.put(m.t, svc)
		m.trace = append(m.trace, fmt.Sprint("an update fails: ", svc.Spec.Annotations))
	}
}

// forgetAuthors stores a service as 0.4 does, and as 0.5 does until the first key exists.
func (m *accessModel) forgetAuthors() {
	if svc := m.someService(); svc != nil {
		svc.GuardAuthors = nil
		m.admin.control.put(m.t, svc)
		m.trace = append(m.trace, "an older version has stored "+svc.Spec.Name)
	}
}
