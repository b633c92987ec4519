package node

import "github.com/miniswarm/miniswarm/internal/carry"

// Carrier implements engineapi.CarrierSource.
func (c control) Carrier() *carry.Carrier { return c.lm.manager.Carrier() }
