package manager

import (
	"github.com/miniswarm/miniswarm/internal/carry"
	"github.com/miniswarm/miniswarm/internal/volumecopy"
)

func newCarrier(m *Manager) *carry.Carrier {
	return carry.New(carry.Config{
		Store: m.cfg.Store, Nodes: volumecopy.Client{Dial: m.Dial}, IDs: m.ids, Logger: m.cfg.Logger, Now: m.cfg.Now,
	})
}

// Carrier returns what moves and copies volumes while this manager leads.
func (m *Manager) Carrier() *carry.Carrier { return m.carrier }
