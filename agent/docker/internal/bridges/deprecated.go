package bridges

// Heed calls ProtectNeeded.
//
// Deprecated: use ProtectNeeded.
func (ns *Networks) Heed(needed func(networkID string) bool) { ns.ProtectNeeded(needed) }
