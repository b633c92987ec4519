// Package twofold is the old name of package protoconflict.
//
// Deprecated: the miniswarm command needs no import of this package any more.
package twofold

import "github.com/miniswarm/miniswarm/internal/base/protoconflict"

// Forget removes the environment variable that allows conflicting registrations.
//
// Deprecated: see the package.
func Forget() error { return protoconflict.Unset() }
