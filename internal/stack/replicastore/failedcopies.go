package replicastore

import (
	"fmt"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
)

// With start-first, each attempt of a version that writes and then fails leaves a copy of the volume. This backoff
// allows about eight of them in the week for which they stay. The old container serves meanwhile.
const (
	firstCopyDelay  = 5 * time.Second
	copyDelayFactor = 6
)

// failedCopies is the backoff of one version of a service's spec.
type failedCopies struct {
	version uint64
	delay   time.Duration
	last    time.Time
}

// add notes that a task's copy was set aside. t is nil if the node has forgotten the task.
func (f *failedCopies) add(t *cluster.Task) {
	if t != nil && t.SpecVersion.Index != f.version {
		*f = failedCopies{version: t.SpecVersion.Index}
	}
	f.delay, f.last = max(firstCopyDelay, copyDelayFactor*f.delay), time.Now()
}

// check returns [ErrInUse] while a task must wait for its copy.
func (f *failedCopies) check(t *cluster.Task) error {
	if t.SpecVersion.Index != f.version || time.Since(f.last) >= f.delay {
		return nil
	}
	return fmt.Errorf("%w: this version has failed, and each attempt leaves a copy of the volume, so the next one "+
		"waits %s; roll back, or deploy another version", ErrInUse, f.delay)
}
