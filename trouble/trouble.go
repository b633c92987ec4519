// Package trouble is the former name of miniswarm's log throttling.
//
// Deprecated: it stays so that programs written for the first release still compile. miniswarm itself uses
// internal/base/logthrottle.
package trouble

import (
	"time"

	"github.com/miniswarm/miniswarm/internal/base/logthrottle"
)

// Log is an operation that may fail repeatedly.
//
// Deprecated: see the package comment.
type Log struct{ failure logthrottle.Failure }

// Again records a failure. It reports whether to log it, and how long the operation has been failing.
func (l *Log) Again(now time.Time, what string) (tell bool, lasting time.Duration) {
	return l.failure.Failed(now, what)
}

// Over records a success. It reports whether the operation had been failing, and for how long.
func (l *Log) Over(now time.Time) (was bool, lasted time.Duration) {
	return l.failure.Recovered(now)
}
