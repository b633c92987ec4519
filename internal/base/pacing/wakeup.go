package pacing

// Signal wakes the goroutine that receives from it. Several calls of Send before the next receive count as one.
type Signal chan struct{}

// NewSignal returns a signal that has not been sent.
func NewSignal() Signal { return make(Signal, 1) }

// Send wakes the receiver. It never blocks.
func (s Signal) Send() { Send(s) }

// Send is [Signal.Send] for any channel of capacity 1.
func Send(s chan<- struct{}) {
	select {
	case s <- struct{}{}:
	default:
	}
}
