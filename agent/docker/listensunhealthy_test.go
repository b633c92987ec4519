package docker_test

import (
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/agent/docker/fake"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

func TestAnUnhealthyMemberIsReportedOnlyAfterItHasListened(t *testing.T) {
	const never = 0
	for port, want := range map[uint16]time.Duration{9000: 110 * time.Second, 9999: never} {
		withBench(t, func(b *bench) {
			program := fake.Program{Exposes: "9000/tcp", Health: 15 * time.Second, Sick: true}
			newReadyBench(b, program, listensAfter(80*time.Second, port))
			ctl, began, got := b.controller(b.task("web:1")), time.Now(), time.Duration(never)
			ctl.ListensUnhealthy = func() { got = time.Since(began).Truncate(2 * time.Second) }
			ctl.Readiness.Set(protocol.Readiness{HealthTimeout: 5 * time.Minute})
			b.must(ctl.Prepare(b.Context()))
			if err := ctl.Start(b.Context()); err == nil || got != want {
				b.Errorf("port %d: reported after %s, want %s: %v", port, got, want, err)
			}
		})
	}
}

// MinIO opens its console, and responds, only once it has a quorum of members with its own version.
func TestAMemberThatMissesItsBaselineIsReportedUnlessItIsBroken(t *testing.T) {
	for _, c := range []struct {
		name     string
		does     site
		reported bool
	}{
		{"one port of two", always(9000, 200), true},
		{"unavailable", always(8000, 503), true},
		{"no port", always(0, 0), false},
		{"errors", always(8000, 500), false},
	} {
		for _, health := range []time.Duration{0, time.Second} {
			withBench(t, func(b *bench) {
				r, reported := newReadyBench(b, fake.Program{Exposes: "8000/tcp 9000/tcp", Health: health}, c.does), false
				r.c.ListensUnhealthy = func() { reported = true }
				b.must(r.c.Prepare(b.Context()))
				if err := r.c.Start(b.Context()); err == nil || reported != c.reported {
					b.Errorf("%s, health check every %s: reported is %t: %v", c.name, health, reported, err)
				}
			})
		}
	}
}
