package wallclock

import (
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/testkit/clockstep"
)

const jump = 100 * 24 * time.Hour

func TestWatch(t *testing.T) {
	var w Watch
	start := time.Now()
	for _, c := range []struct {
		name            string
		elapsed, offset time.Duration
		minute, week    bool // whether data with that limit may expire
	}{
		{"start", 0, 0, false, false},
		{"a minute later", time.Minute, 0, true, false},
		{"small adjustment", time.Hour, time.Second, true, true},
		{"jump", 2 * time.Hour, jump, false, false},
		{"still ahead", 2*time.Hour + 45*time.Second, jump, false, false},
		{"corrected", 2*time.Hour + time.Minute, 0, false, false},
		{"steady again", 4 * time.Hour, 0, true, true},
	} {
		steady := w.Observe(clockstep.By(t, start.Add(c.elapsed), c.offset))
		if steady.AllowsExpiry(time.Minute) != c.minute || steady.AllowsExpiry(7*24*time.Hour) != c.week {
			t.Errorf("%s: steady for %v", c.name, time.Duration(steady))
		}
	}
}

func TestTimeFromBeforeACorrection(t *testing.T) {
	start := time.Now()
	wrong, now := clockstep.By(t, start, jump), start.Add(time.Minute)
	if !FutureDate(wrong, now) || !SetBack(wrong, now) || Age(wrong.Round(0), now) < jump {
		t.Errorf("%v counts at %v", wrong, now)
	}
	if got := Age(wrong, now); got != time.Minute {
		t.Errorf("by the monotonic clock, the age is %v", got)
	}
	if Future(now.Add(maxLead), now) || SetBack(start, now) {
		t.Error("an ordinary time counts as wrong")
	}
}
