package dispatcher

import (
	"context"
	"slices"
	"time"
)

// A write returns when the kernel has the message, not when the node has it. A large routing update for thousands of
// nodes would fill the kernel's memory for TCP, and the kernel would drop heartbeats too. So the sessions (one
// connection per node) share a budget of unacknowledged bytes, and wait when it is used up.

const (
	// maxInFlight bounds the bytes of large updates that are sent and not yet acknowledged.
	maxInFlight = 128 << 20
	// largeUpdate is the size from which an update counts. Smaller ones never wait for their turn.
	largeUpdate = 32 << 10
	// inFlightTimeout is how long an update counts at most, so that dead and slow nodes do not stop the others.
	inFlightTimeout = time.Second
)

// inFlightUpdate is a large update that a node has not acknowledged yet.
type inFlightUpdate struct {
	seq     uint64
	size    int64
	timeout *time.Timer
}

// reserveInFlight waits until update number seq may be sent. Heartbeats are answered in the meantime.
func (s *session) reserveInFlight(ctx context.Context, seq uint64, bytes int) error {
	if bytes < largeUpdate {
		return nil
	}
	size := min(int64(bytes), maxInFlight)
	if err := s.d.inFlight.Acquire(ctx, size); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	timeout := time.AfterFunc(inFlightTimeout, func() { s.releaseInFlight(seq) })
	s.inFlight = append(s.inFlight, inFlightUpdate{seq, size, timeout})
	return nil
}

// releaseInFlight stops counting the updates up to number seq.
func (s *session) releaseInFlight(seq uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.inFlight) > 0 && s.inFlight[0].seq <= seq {
		s.inFlight[0].timeout.Stop()
		s.d.inFlight.Release(s.inFlight[0].size)
		s.inFlight = slices.Delete(s.inFlight, 0, 1)
	}
}
