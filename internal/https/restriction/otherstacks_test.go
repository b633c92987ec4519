package restriction

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/network/domain"
)

func release(id string, number int, state cluster.ReleaseState, stack, domains string) *cluster.Release {
	return &cluster.Release{
		ID: id, Number: number, State: state, Stack: stack, Services: []swarm.ServiceSpec{service(stack, domains).Spec},
	}
}

// formerly returns a service that had the spec of another one before its last update.
func formerly(s, before *cluster.Service) *cluster.Service {
	s.PreviousSpec = &before.Spec
	return s
}

func TestWhatAStackHolds(t *testing.T) {
	const good = cluster.ReleaseSucceeded
	for name, c := range map[string]struct {
		objects objects
		want    string
	}{
		"a service":       {objects{service("shop", "a.test"), service("blog", "b.test")}, "a.test"},
		"a previous spec": {objects{formerly(service("shop", "a.test"), service("shop", "b.test"))}, "a.test,b.test"},
		"the same in another stack": {
			objects{formerly(service("shop", "a.test"), service("blog", "b.test"))}, "a.test",
		},
		"the newest release": {
			objects{
				release("x", 1, good, "shop", "a.test"), release("y", 3, good, "shop", "c.test"),
				release("z", 2, good, "shop", "b.test"),
			},
			"c.test",
		},
		"a failed release": {
			objects{release("x", 1, good, "shop", "a.test"), release("y", 2, cluster.ReleaseFailed, "shop", "b.test")},
			"a.test",
		},
	} {
		if got := domain.Format(Held(snapshotOf(c.objects...))["shop"]); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// The key of the stacks shop and staging gives shop the route x.a.test.
func TestTakesFromOtherStack(t *testing.T) {
	const name, wildcard = "x.a.test", "*.a.test"
	holds := func(stack string) *cluster.Release { return release(stack, 1, cluster.ReleaseSucceeded, stack, name) }
	grantedTo := func(stack string) *cluster.Cluster {
		return &cluster.Cluster{Grants: []cluster.Grant{{Stacks: []string{stack}, Domains: []string{name}}}}
	}
	blogs := service("blog", wildcard)
	for what, c := range map[string]struct {
		granted string
		objects objects
		want    bool
	}{
		"nobody serves it":               {wildcard, nil, false},
		"its own wildcard":               {wildcard, objects{service("shop", wildcard)}, false},
		"another stack's wildcard":       {wildcard, objects{blogs}, true},
		"the same without a grant":       {"", objects{blogs}, true},
		"the grant names it":             {name + "," + wildcard, objects{holds("blog")}, false},
		"the stack holds it":             {"", objects{blogs, holds("shop")}, false},
		"the same below its wildcard":    {wildcard, objects{blogs, holds("shop")}, true},
		"back from a stack of the key":   {wildcard, objects{service("staging", wildcard), holds("shop")}, false},
		"another stack holds it":         {wildcard, objects{holds("blog")}, true},
		"a stack of the key holds it":    {wildcard, objects{holds("staging")}, false},
		"granted to another stack":       {wildcard, objects{grantedTo("blog")}, true},
		"granted to the stack's own key": {wildcard, objects{grantedTo("shop")}, false},
		"the stack serves it already": {
			wildcard, objects{service("shop", name), release("r", 1, cluster.ReleaseSucceeded, "blog", wildcard)}, false,
		},
	} {
		snap := snapshotOf(c.objects...)
		g := &cluster.Grant{Stacks: []string{"shop", "staging"}, Domains: []string{c.granted}}
		if got := TakesFromOtherStack(snap, domain.Owners(snap, ""), g, "shop", cluster.Domain{Name: name}); got != c.want {
			t.Errorf("%s: got %t", what, got)
		}
	}
}
