// Package wakeup has the signal with which one goroutine wakes another without waiting for it.
package wakeup

// Signal wakes the goroutine that receives from it. Several calls of Send before the next receive count as one.
type Signal chan struct{}

// New returns a signal that has not been sent.
func New() Signal { return make(Signal, 1) }

// Send wakes the receiver. It never blocks.
func (s Signal) Send() { Send(s) }

// Send is [Signal.Send] for any channel of capacity 1.
func Send(s chan<- struct{}) {
	select {
	case s <- struct{}{}:
	default:
	}
}
