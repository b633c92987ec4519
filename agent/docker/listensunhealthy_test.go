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
