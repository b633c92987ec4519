package healthcheck

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
)

func TestAStartIsSlowAfterHalfOfItsRetries(t *testing.T) {
	const s = time.Second
	began := time.Unix(1e9, 0)
	declared := container.Config{Healthcheck: &container.HealthConfig{Test: []string{"CMD", "check"}}}
	base := &container.ContainerJSONBase{State: &container.State{StartedAt: began.Format(time.RFC3339)}}
	for _, config := range []container.Config{declared, WithEarlyChecks(declared, nil)} {
		have := container.InspectResponse{ContainerJSONBase: base, Config: &config}
		for took, want := range map[time.Duration]time.Duration{45 * s: 0, 46 * s: 46 * s} {
			if got := SlowStart(have, began.Add(took)); got != want {
				t.Errorf("after %s: got %s, want %s", took, got, want)
			}
		}
	}
}
