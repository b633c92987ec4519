package node

import "github.com/miniswarm/miniswarm/internal/volume/volumetransfer"

// Carrier implements engineapi.CarrierSource.
func (c control) Carrier() *volumetransfer.Carrier { return c.lm.manager.Carrier() }
