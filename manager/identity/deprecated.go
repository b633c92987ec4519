package identity

import "time"

// Found is the former name of Bootstrap.
//
// Deprecated: use Bootstrap.
func Found(ca *CA, store *Store, id Identity, validity time.Duration) (*Credentials, error) {
	return Bootstrap(ca, store, id, validity)
}

// Estranged is the former name of Untrusted.
//
// Deprecated: use Untrusted.
func Estranged(errs ...error) bool { return Untrusted(errs...) }

// Bare is the former name of NeedsReseal.
//
// Deprecated: use NeedsReseal.
func (s *Store) Bare() (bool, error) { return s.NeedsReseal() }
