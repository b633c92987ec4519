package docker_test

import (
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/agent/docker"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

func TestHealthGraceSurvivesLeaderChange(t *testing.T) {
	var r docker.Readiness
	r.Set(protocol.Readiness{HealthGrace: time.Minute})
	r.Set(protocol.Readiness{}) // the next leader is older, or no longer sees the old replica
	if got, _ := r.Get(); got.HealthGrace != time.Minute {
		t.Errorf("got %s", got.HealthGrace)
	}
}
