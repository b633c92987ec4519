package orchestrator

import (
	"cmp"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
)

// TestTimers compares the timers with a sorted list.
func TestTimers(t *testing.T) {
	r := rand.New(rand.NewPCG(testseed.First(t)+3, 4))
	q := newTimers()
	twin := make(map[timerKey]time.Time)
	base := time.Unix(0, 0)
	for range 5000 {
		key := timerKey{"s", r.IntN(50)}
		switch r.IntN(4) {
		case 0:
			q.set(key, noTime)
			delete(twin, key)
		case 1:
			now := base.Add(time.Duration(r.IntN(1000)))
			got, ok := q.due(now)
			var want timerKey
			found := false
			for k, at := range twin {
				if !at.After(now) && (!found || cmp.Or(at.Compare(twin[want]), 0) < 0) {
					want, found = k, true
				}
			}
			if ok != found || ok && !twin[got].Equal(twin[want]) {
				t.Fatalf("due gave %v %v, want %v %v", got, ok, want, found)
			}
			delete(twin, got)
		default:
			at := base.Add(time.Duration(r.IntN(1000)))
			q.set(key, at)
			twin[key] = at
			if len(q.queue) > 2*len(twin)+65 {
				t.Fatalf("%d entries for %d timers", len(q.queue), len(twin))
			}
		}
		var first time.Time
		for _, at := range twin {
			if first.IsZero() || at.Before(first) {
				first = at
			}
		}
		if !q.first().Equal(first) {
			t.Fatalf("first is %v, want %v", q.first(), first)
		}
	}
}
