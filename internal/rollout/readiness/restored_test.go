package readiness_test

import (
	"slices"
	"testing"

	"github.com/miniswarm/miniswarm/internal/rollout/readiness"
)

func TestRestored(t *testing.T) {
	ports := func(first, second bool) readiness.Baseline {
		return readiness.Baseline{{Port: 80, Listens: first}, {Port: 90, Listens: second}}
	}
	site := func(responds bool, status int) readiness.Baseline {
		return readiness.Baseline{{Name: "shop.test", Port: 80, Listens: true, Responds: responds, Status: status}}
	}
	for name, c := range map[string]struct{ own, replaced, want readiness.Baseline }{
		"a port was added":     {ports(true, false), ports(true, true), ports(true, false)},
		"a port was dropped":   {ports(true, true), ports(true, false), ports(true, true)},
		"never observed":       {nil, ports(true, true), ports(true, true)},
		"never seen to listen": {ports(false, false), ports(true, true), ports(true, true)},
		"a page was added":     {site(true, 404), site(true, 200), site(true, 404)},
		"a domain was dropped": {site(true, 200), ports(true, true), site(true, 200)},
		"the site is down":     {site(true, 200), site(false, 200), site(false, 200)},
		"the page is gone":     {site(true, 200), site(true, 404), site(true, 404)},
	} {
		if got := readiness.Restored(c.own, c.replaced); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
