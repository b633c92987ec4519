package manager

import (
	"github.com/miniswarm/miniswarm/internal/volume/volumecopy"
	"github.com/miniswarm/miniswarm/internal/volume/volumetransfer"
)

func newCarrier(m *Manager) *volumetransfer.Carrier {
	return volumetransfer.New(volumetransfer.Config{
		Store: m.cfg.Store, Nodes: volumecopy.Client{Dial: m.Dial}, IDs: m.ids, Logger: m.cfg.Logger, Now: m.cfg.Now,
	})
}

// Carrier returns what moves and copies volumes while this manager leads.
func (m *Manager) Carrier() *volumetransfer.Carrier { return m.carrier }
