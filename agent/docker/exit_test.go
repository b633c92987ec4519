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
		end  exitInfo
		want bool
	}{
		{"a reboot", exitInfo{code: 143, finished: before, engineStarted: boot}, true},
		{"a reboot that causes an error", exitInfo{code: 1, finished: before, engineStarted: boot}, true},
		{"a reboot, after the grace period", exitInfo{code: 137, finished: before, engineStarted: boot}, true},
		{"a reboot, long after a child was killed",
			exitInfo{code: 143, oomKilled: true, finished: before, engineStarted: boot}, true},
		{"a power cut, whatever the clock says", exitInfo{code: 255, finished: after, engineStarted: boot}, true},
		{"success that nobody saw", exitInfo{finished: after, engineStarted: boot}, true},
		{"out of memory before a reboot",
			exitInfo{code: 137, oomKilled: true, finished: before, engineStarted: boot}, false},
		{"a crash while only the daemon was away", exitInfo{code: 1, finished: after, engineStarted: boot}, false},
		{"a signal while only the daemon was away", exitInfo{code: 143, finished: after, engineStarted: boot}, false},
		{"a signal that was watched", exitInfo{code: 143, watched: true}, false},
		{"success that was watched", exitInfo{watched: true}, false},
		{"a one-off task responds to a reboot with 0",
			exitInfo{oneOff: true, finished: before, engineStarted: boot}, true},
		{"a one-off task ends without the daemon", exitInfo{oneOff: true, finished: after, engineStarted: boot}, false},
		{"a one-off task, and an engine of unknown age", exitInfo{oneOff: true, finished: after}, true},
		{"a signal, and an engine of unknown age", exitInfo{code: 143, finished: before}, true},
		{"a crash, and an engine of unknown age", exitInfo{code: 1, finished: before}, false},
	} {
		if got := c.end.cutShort(); got != c.want {
			t.Errorf("%s: cut short: %t", c.name, got)
		}
	}
}
