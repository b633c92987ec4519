package retry

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestPausesDoubleUpToTheLimit(t *testing.T) {
	p := Pauses{Min: 3, Max: 20}
	expect := func(when string, want ...time.Duration) {
		t.Helper()
		var got []time.Duration
		for range want {
			got = append(got, p.Next())
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: pauses are %v, want %v", when, got, want)
		}
	}
	expect("at first", 3, 6, 12, 20, 20)
	p.Reset()
	expect("after a reset", 3, 6)
	p.Last = 50
	expect("after the caller's longer pause", 20, 20)
}

func TestSleepEndsWithTheTimeOrTheContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		began := time.Now()
		if ok := Sleep(ctx, 2*time.Second); !ok || time.Since(began) != 2*time.Second {
			t.Errorf("Sleep returned %v after %v, want true after 2s", ok, time.Since(began))
		}
		if ok := Sleep(ctx, time.Hour); ok || time.Since(began) != 3*time.Second {
			t.Errorf("Sleep returned %v after %v, want false after 3s", ok, time.Since(began))
		}
	})
}
