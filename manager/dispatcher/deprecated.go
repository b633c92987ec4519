package dispatcher

// RivalError is the former name of DuplicateNodeError.
//
// Deprecated: use DuplicateNodeError.
type RivalError = DuplicateNodeError

// Rival is the former name of CheckDuplicate.
//
// Deprecated: use CheckDuplicate.
func (d *Dispatcher) Rival(nodeID, instance string) error { return d.CheckDuplicate(nodeID, instance) }
