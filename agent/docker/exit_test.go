package docker

import (
	"testing"
	"time"
)

func TestWhichEndsAShutdownHasCaused(t *testing.T) {
	boot := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	before, after := boot.Add(-time.Minute), boot.Add(time.Minute)
	for _, c := range []struct {
		name string
		end  ending
		want bool
	}{
		{"a reboot", ending{code: 143, finished: before, engineStarted: boot}, true},
		{"a reboot, answered with an error", ending{code: 1, finished: before, engineStarted: boot}, true},
		{"a reboot, after the grace period", ending{code: 137, finished: before, engineStarted: boot}, true},
		{"a reboot, long after a child was killed",
			ending{code: 143, oomKilled: true, finished: before, engineStarted: boot}, true},
		{"a power cut, whatever the clock says", ending{code: 255, finished: after, engineStarted: boot}, true},
		{"success that nobody saw", ending{finished: after, engineStarted: boot}, true},
		{"out of memory before a reboot", ending{code: 137, oomKilled: true, finished: before, engineStarted: boot}, false},
		{"a crash while only the daemon was away", ending{code: 1, finished: after, engineStarted: boot}, false},
		{"a signal while only the daemon was away", ending{code: 143, finished: after, engineStarted: boot}, false},
		{"a signal that was watched", ending{code: 143, watched: true}, false},
		{"success that was watched", ending{watched: true}, false},
		{"a one-off task answers a reboot with 0", ending{oneOff: true, finished: before, engineStarted: boot}, true},
		{"a one-off task ends without the daemon", ending{oneOff: true, finished: after, engineStarted: boot}, false},
		{"a one-off task, and an engine of unknown age", ending{oneOff: true, finished: after}, true},
		{"a signal, and an engine of unknown age", ending{code: 143, finished: before}, true},
		{"a crash, and an engine of unknown age", ending{code: 1, finished: before}, false},
	} {
		if got := c.end.cutShort(); got != c.want {
			t.Errorf("%s: cut short: %t", c.name, got)
		}
	}
}
