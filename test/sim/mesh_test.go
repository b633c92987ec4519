package sim

import (
	"context"
	"sync"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// mesh is a routing mesh that keeps its last table, as the kernel does, also while no daemon runs.
type mesh struct {
	mu    sync.Mutex
	input plan.Input // guarded by mu
	given bool       // guarded by mu
}

func (m *mesh) Apply(_ context.Context, in plan.Input) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.input, m.given = in, true
	return nil
}

func (m *mesh) Installed(context.Context) (bool, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.given, nil
}

func (m *mesh) Verify(context.Context) (bool, error) { return false, nil }

func (m *mesh) table() plan.Input {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.input
}

// reboot removes the table.
func (m *mesh) reboot() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.input, m.given = plan.Input{}, false
}

// backends returns the replicas that get new connections, by service id and task id.
func (m *mesh) backends() map[string]map[string]plan.Backend {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := map[string]map[string]plan.Backend{}
	for _, p := range m.input.Ports {
		if out[p.ServiceID] == nil {
			out[p.ServiceID] = map[string]plan.Backend{}
		}
		for _, b := range p.Backends {
			if !b.Draining {
				out[p.ServiceID][b.TaskID] = b
			}
		}
	}
	return out
}
