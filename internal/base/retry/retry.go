// Package retry computes the backoff delays between attempts. The loop stays with the caller, because each loop waits
// for other events too.
package retry

import (
	"context"
	"time"
)

// Pauses is an exponential backoff: the first pause is Min, and each further one is twice as long, up to Max.
type Pauses struct {
	Min, Max time.Duration
	// Last is the previous pause, or zero before the first. A caller that has chosen a pause itself stores it here.
	Last time.Duration
}

// Next returns the length of the next pause.
func (p *Pauses) Next() time.Duration {
	p.Last = min(max(2*p.Last, p.Min), p.Max)
	return p.Last
}

// Reset makes the next pause the first one.
func (p *Pauses) Reset() { p.Last = 0 }

// Sleep waits for d. It returns false if ctx ended first.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
