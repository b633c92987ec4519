package stack

import (
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/api"
)

func TestNoDomainIsWorseThanBefore(t *testing.T) {
	const s, long = time.Second, time.Hour
	for name, c := range map[string]struct {
		before, now, count int
		lasted             time.Duration
		want               verdict
	}{
		"a page stays":                   {200, 200, 1, 0, noWorse},
		"a page becomes a redirect":      {200, 302, 1, 0, noWorse},
		"a new login":                    {200, 401, 9, long, noWorse},
		"a limit of requests":            {200, 429, 9, long, noWorse},
		"broken before":                  {500, 500, 9, long, noWorse},
		"no page before":                 {404, 403, 9, long, noWorse},
		"an API goes down":               {404, 500, 3, 10 * s, worse},
		"a new or silent domain":         {0, 502, 9, long, noWorse},
		"a login goes":                   {401, 404, 9, long, noWorse},
		"a login becomes an error":       {401, 500, 3, 10 * s, worse},
		"a page becomes an error":        {200, 500, 3, 10 * s, worse},
		"a redirect becomes an error":    {302, 500, 3, 10 * s, worse},
		"a page has gone":                {200, 404, 3, 10 * s, worse},
		"a page is forbidden":            {200, 403, 3, 10 * s, worse},
		"errors for a moment":            {200, 500, 9, 9 * s, undecided},
		"one lost answer":                {200, 0, 1, long, undecided},
		"two slow answers":               {200, 0, 2, long, undecided},
		"a backend may still start":      {200, 502, 59, 59 * s, undecided},
		"a backend has not started":      {200, 502, 60, 60 * s, worse},
		"a page hangs":                   {200, 0, 4, 60 * s, worse},
		"a page is back at the last try": {200, 200, 60, long, noWorse},
	} {
		now := api.DomainAnswer{Status: c.now, Patience: time.Minute}
		if got := judgeDomain(c.before, now, c.count, c.lasted); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}
