package pacing

import (
	"slices"
	"sync"
	"time"
)

// A daemon that retries the same operation would log the same line again and again, and hide everything else. A failure
// is worth a line when it begins, when its kind changes, and when it ends. While it lasts it is logged again after one
// minute, after ten minutes, and then every hour. A failure that alternates between several kinds counts as one.

// reminders are the times after the beginning of a failure at which it is logged again. After the last one it is logged
// every hour.
var reminders = []time.Duration{time.Minute, 10 * time.Minute, time.Hour}

// maxKinds limits the lines between two reminders, for errors whose text is never the same twice.
const maxKinds = 8

// Failure is one operation that may fail repeatedly. The zero value has not failed yet. It is safe for concurrent use.
type Failure struct {
	mu    sync.Mutex
	began time.Time // guarded by mu; zero while the operation succeeds
	next  time.Time // guarded by mu; the time of the next reminder
	kinds []string  // guarded by mu; kinds logged since the last reminder
}

// Failed records a failure at now. It reports whether to log it, and how long the operation has been failing. A kind
// that was not logged since the last reminder is logged at once. Callers whose error texts differ without meaning
// another failure pass an empty kind.
func (f *Failure) Failed(now time.Time, kind string) (log bool, lasting time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.began.IsZero() {
		f.began, f.kinds = now, nil
	}
	lasting = now.Sub(f.began)
	if len(f.kinds) > 0 && now.Before(f.next) {
		if slices.Contains(f.kinds, kind) || len(f.kinds) == maxKinds {
			return false, lasting
		}
		f.kinds = append(f.kinds, kind)
		return true, lasting // the time of the next reminder does not change
	}
	f.kinds = []string{kind}
	f.next = now.Add(reminders[len(reminders)-1])
	for _, after := range reminders {
		if at := f.began.Add(after); at.After(now) {
			f.next = at
			break
		}
	}
	return true, lasting
}

// Recovered records a success at now. It reports whether the operation had been failing, and for how long.
func (f *Failure) Recovered(now time.Time) (failed bool, lasted time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.began.IsZero() {
		return false, 0
	}
	lasted = now.Sub(f.began)
	f.began, f.kinds = time.Time{}, nil
	return true, lasted
}
