package pacing

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestLoopsShareTheirWakeUps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ShiftBeat()
		defer shift.Store(0)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second+time.Nanosecond)
		defer cancel()
		var mu sync.Mutex
		var loops sync.WaitGroup
		moments := map[time.Time]bool{}
		for _, period := range []time.Duration{BaseBeat, BaseBeat, 2 * BaseBeat, time.Second, 2 * time.Second} {
			loops.Go(func() {
				for last := time.Now(); WaitForBeat(ctx, period); last = time.Now() {
					if pause := time.Since(last); pause > period {
						t.Errorf("a pause of %v with a period of %v", pause, period)
					}
					mu.Lock()
					moments[time.Now()] = true
					mu.Unlock()
				}
			})
			time.Sleep(7 * time.Millisecond)
		}
		loops.Wait()
		if len(moments) != 40 {
			t.Errorf("%d wake-ups in ten seconds, want 40", len(moments))
		}
	})
}
