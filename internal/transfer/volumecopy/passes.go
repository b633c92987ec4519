package volumecopy

import (
	"fmt"
	"time"
)

// This file makes a consistent copy of a volume that is in use. Each pass copies what has changed since the previous
// one. Then the writers, the containers that write to the volume, are paused while the last changes are read.

const (
	// DefaultMaxPause is how long the writers of a volume are paused at most.
	DefaultMaxPause = 10 * time.Second
	// PauseAttempts is how often they are paused for one copy.
	PauseAttempts = 3
	maxLivePasses = 5
	// shortPass is the length of a pass during which too little changes to be worth another.
	shortPass = time.Second
)

// Passes are the steps of a copy, between two nodes or on one.
type Passes interface {
	// Begin tells the source what the target has.
	Begin() error
	// Pass copies what has changed, and returns the number of bytes.
	Pass() (sent int64, err error)
	// Capture pauses the writers and keeps their changes for the next Pass. It refuses with [TooBusy] if another
	// attempt may succeed.
	Capture() error
}

// converge makes passes until they are short, or do not get shorter.
func converge(pass func() (sent int64, err error)) error {
	var before int64
	for i := range maxLivePasses {
		start := time.Now()
		sent, err := pass()
		if err != nil || sent == 0 || time.Since(start) < shortPass || i > 0 && sent > before/4*3 {
			return err
		}
		before = sent
	}
	return nil
}

// Consistent brings the target to the state that the source had at one moment.
func Consistent(p Passes) (err error) {
	for range PauseAttempts {
		if err = ConsistentOnce(p); CodeOf(err) != TooBusy {
			return err
		}
	}
	return fmt.Errorf("no consistent copy in %d attempts: %w", PauseAttempts, err)
}

// ConsistentOnce is one attempt of [Consistent].
func ConsistentOnce(p Passes) error {
	if err := p.Begin(); err != nil {
		return err
	}
	if err := converge(p.Pass); err != nil {
		return err
	}
	if err := p.Capture(); err != nil {
		return err
	}
	_, err := p.Pass()
	return err
}
