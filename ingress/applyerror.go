package ingress

import (
	"slices"

	"github.com/miniswarm/miniswarm/ingress/ports"
)

// This file tells whether an error of Mesh.Apply, which joins everything that failed, has left the routes outdated.

// RoutesApplied reports whether the kernel has the new routes after an Apply that returned err. No route depends on a
// network that waits for its last containers, and none leads through a port that this node could not open.
func RoutesApplied(err error) bool {
	return err == nil || onlyCauses(err, func(cause error) bool {
		switch cause.(type) {
		case *HasContainersError, *ports.InUseError, *PortLimitError:
			return true
		}
		return false
	})
}

// onlyCauses reports whether each of the errors that err joins has a cause that matches.
func onlyCauses(err error, matches func(cause error) bool) bool {
	if matches(err) {
		return true
	}
	switch e := err.(type) {
	case interface{ Unwrap() error }:
		return onlyCauses(e.Unwrap(), matches)
	case interface{ Unwrap() []error }:
		all := e.Unwrap()
		return len(all) > 0 && !slices.ContainsFunc(all, func(err error) bool { return !onlyCauses(err, matches) })
	}
	return false
}
