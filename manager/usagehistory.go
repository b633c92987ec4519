package manager

import "github.com/miniswarm/miniswarm/internal/load/usage"

// Usage calls read with what nodes and replicas have used since this manager leads; see the dispatcher's method. It
// returns false without a call if the manager does not lead.
func (m *Manager) Usage(read func(*usage.History)) bool {
	d := m.Dispatcher()
	if d != nil {
		d.Usage(read)
	}
	return d != nil
}
