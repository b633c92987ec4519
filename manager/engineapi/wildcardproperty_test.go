package engineapi

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/https/proxy"
	"github.com/miniswarm/miniswarm/internal/https/rules"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
)

var (
	wildcardNames = []string{"*.w.test", "*.w.test", "a.w.test", "a.w.test", "b.w.test"}
	wildcardPaths = []string{"", "", "/x", "/x/y", "/z"}
)

// The test mixes random changes of an administrator, a deploy key and the leader, and asks a real proxy which service
// gets each request. Only the administrator sets restrictions.
func TestNoKeyTakesRequestsThroughAWildcard(t *testing.T) {
	first, seeds, oracle := testseed.First(t), uint64(60), newRoutingOracle(t)
	if testing.Short() {
		seeds = 10
	}
	moves := 0
	for seed := first; seed < first+seeds && !t.Failed(); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { moves += runWildcardModel(t, seed, oracle) })
	}
	if moves == 0 {
		t.Error("the key has moved no request")
	}
}

func runWildcardModel(t *testing.T, seed uint64, oracle *routingOracle) (moves int) {
	admin, _ := withLogins(t)
	admin.api = nil // as in newAccessModel
	m := &accessModel{t: t, rand: rand.New(rand.NewPCG(seed, 0)), admin: admin}
	named := m.pick([]string{"none.test", "none.test", "a.w.test", "a.w.test/x"})
	m.key = admin.grant(cluster.Grant{Name: "wild", Stacks: []string{"shop"}, Domains: []string{"*.w.test", named}})
	byKey := []func(*world){
		m.deployWildcards, m.deployWildcards, m.deployWildcards, m.rollBackService, m.rollBackStack, m.remove,
	}
	var served map[string]*cluster.Service
	for range 80 {
		steps, n := len(m.trace), m.rand.IntN(100)
		isAdministrator, earlier := n < 25, admin.control.snapshot()
		switch {
		case n < 7:
			m.remove(admin)
		case isAdministrator:
			m.deployWildcards(admin)
		case n < 40:
			m.failUpdate()
		default:
			byKey[m.rand.IntN(len(byKey))](m.key)
		}
		if len(m.trace) == steps {
			continue
		}
		if !isAdministrator && named == "none.test" {
			m.leavesMovingNames(earlier)
		}
		before := served
		served = oracle.services(t, admin.control.snapshot())
		for url, was := range before {
			now := served[url]
			isForeign := was.Spec.Labels[cluster.LabelStack] != "shop"
			isOthersRollback := strings.HasPrefix(m.trace[steps], "an update fails: {blog")
			if isAdministrator || isOthersRollback {
				continue
			}
			hasMoved := now == nil || now.ID != was.ID
			if hasMoved {
				moves++
			}
			escapes := was.GuardAuthors[allow] == cluster.GuardByAdministrator && was.Spec.Labels[allow] != "" &&
				(now == nil || now.Spec.Labels[allow] != was.Spec.Labels[allow])
			if escapes || isForeign && hasMoved && !strings.HasPrefix(url, named) {
				t.Fatalf("%s has left %v, with a grant of %s, after:\n%s",
					url, was.Spec.Annotations, named, strings.Join(m.trace, "\n"))
			}
		}
	}
	return moves
}

// leavesMovingNames checks that shop has added no path below a name that blog has just taken off its service.
func (m *accessModel) leavesMovingNames(earlier *cluster.Snapshot) {
	blog, had := earlier.ServiceNamed("blog_web"), domain.Owners(earlier, "")
	if blog == nil || blog.PreviousSpec == nil {
		return
	}
	for d, svc := range domain.Owners(m.admin.control.snapshot(), blog.ID) {
		whole := cluster.Domain{Name: d.Name}
		isMoving := had[whole] == nil && slices.ContainsFunc(domain.Claimed(blog.PreviousSpec), whole.SameRoute)
		if isMoving && had[d] == nil && d.Path != "" {
			m.t.Fatalf("%s has taken %s after:\n%s", svc.Spec.Name, d, strings.Join(m.trace, "\n"))
		}
	}
}

func (m *accessModel) deployWildcards(w *world) {
	var routes []string
	for range 1 + m.rand.IntN(2) {
		routes = append(routes, m.pick(wildcardNames)+m.pick(wildcardPaths))
	}
	stack, name := "shop", m.pick([]string{"shop_web", "shop_api", "shop_new"})
	if w == m.admin && m.rand.IntN(2) == 0 {
		stack, name = "blog", "blog_web"
	}
	spec := site(m.t, name, strings.Join(routes, ":80,"), fmt.Sprint(len(m.trace)), cluster.LabelStack, stack)
	if w == m.admin && m.rand.IntN(3) == 0 {
		spec.Labels[allow] = m.pick([]string{"192.0.2.1", "192.0.2.2"})
	}
	if m.rand.IntN(4) == 0 {
		spec.Labels[cluster.LabelDomainRedirect] = m.pick(wildcardNames)
	}
	spec.UpdateConfig = &swarm.UpdateConfig{FailureAction: swarm.UpdateFailureActionRollback}
	release := must[api.Release](w, http.StatusOK, "POST", api.BeginRelease.Path(stack), api.BeginRequest{})
	m.write(w, spec, "")
	w.do("POST", api.ReportRelease.Path(stack, release.ID),
		api.ReleaseReport{State: cluster.ReleaseSucceeded, Written: true})
}

// routingOracle is a proxy without replicas. Each error page and redirect names its service.
type routingOracle struct {
	*proxy.Proxy
	address string
	client  http.Transport
}

func newRoutingOracle(t *testing.T) *routingOracle {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	o := &routingOracle{Proxy: proxy.New(proxy.Options{}), address: ln.Addr().String()}
	ctx, stop := context.WithCancel(context.Background())
	var serving sync.WaitGroup
	serving.Go(func() { _ = o.Serve(ctx, []net.Listener{ln}, nil) })
	t.Cleanup(func() {
		o.client.CloseIdleConnections()
		stop()
		serving.Wait()
	})
	return o
}

// services returns the service of each URL that has one.
func (o *routingOracle) services(t *testing.T, snap *cluster.Snapshot) map[string]*cluster.Service {
	table := proxy.Table{Trusted: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}}
	for svc := range snap.Services() {
		r, _ := rules.Of(snap, svc)
		r.Allow, r.Stopped, r.Page = nil, true, []byte(svc.ID)
		for _, d := range r.Domains {
			table.Routes = append(table.Routes, proxy.Route{Name: d.Name, Path: d.Path, ServiceID: svc.ID})
		}
		r.Domains = slices.Insert(r.Domains, 0, cluster.Domain{Name: svc.ID}) // the target of redirects
		table.Rules = append(table.Rules, r)
	}
	if err := o.Apply(table); err != nil {
		t.Fatal(err)
	}
	served := map[string]*cluster.Service{}
	for _, name := range []string{"a.w.test", "b.w.test", "c.w.test"} {
		for _, path := range wildcardPaths[1:] {
			req, _ := http.NewRequest("GET", "http://"+o.address+path, nil)
			req.Host, req.Header = name, http.Header{"X-Forwarded-Proto": {"https"}}
			resp, err := o.client.RoundTrip(req)
			if err != nil {
				t.Fatal(err)
			}
			page, _ := io.ReadAll(resp.Body)
			resp.Body.Close()
			if target, err := resp.Location(); err == nil {
				redirecting := *snap.Service(target.Host)
				redirecting.GuardAuthors = nil // a redirect has no restriction to keep
				served[name+path] = &redirecting
			} else if svc := snap.Service(string(page)); svc != nil {
				served[name+path] = svc
			}
		}
	}
	return served
}
