package pacing

import (
	"slices"
	"testing"
	"time"
)

// A retry that fails every three seconds for hours is logged at once, after one and ten minutes, and then every hour.
func TestLongFailureIsLoggedRarely(t *testing.T) {
	var f Failure
	begin := time.Unix(1_000_000, 0)
	var logged []time.Duration
	for d := time.Duration(0); d < 4*time.Hour; d += 3 * time.Second {
		if log, lasting := f.Failed(begin.Add(d), ""); log {
			if lasting != d {
				t.Errorf("after %s it is said to last for %s", d, lasting)
			}
			logged = append(logged, d)
		}
	}
	want := []time.Duration{0, time.Minute, 10 * time.Minute, time.Hour, 2 * time.Hour, 3 * time.Hour}
	if !slices.Equal(logged, want) {
		t.Errorf("logged after %v, want %v", logged, want)
	}
	if failed, lasted := f.Recovered(begin.Add(5 * time.Hour)); !failed || lasted != 5*time.Hour {
		t.Errorf("recovered: %v %s", failed, lasted)
	}
	if failed, _ := f.Recovered(begin.Add(6 * time.Hour)); failed {
		t.Error("recovered twice")
	}
	if log, lasting := f.Failed(begin.Add(7*time.Hour), ""); !log || lasting != 0 {
		t.Errorf("new failure: logged %v, lasting %s", log, lasting)
	}
}

func TestAnotherKindIsLoggedAtOnce(t *testing.T) {
	var f Failure
	now := time.Unix(1_000_000, 0)
	for i, c := range []struct {
		kind string
		log  bool
	}{{"a", true}, {"a", false}, {"b", true}, {"b", false}, {"a", false}, {"c", true}, {"b", false}} {
		if log, _ := f.Failed(now.Add(time.Duration(i)*time.Second), c.kind); log != c.log {
			t.Errorf("%d, %s: logged %v", i, c.kind, log)
		}
	}
	if log, _ := f.Failed(now.Add(time.Minute), "a"); !log {
		t.Error("not logged again after a minute")
	}
}

// Failures that alternate between kinds, or whose kind is never the same twice, leave the log readable.
func TestChangingKindsAreLimited(t *testing.T) {
	for name, kind := range map[string]func(i int) string{
		"two kinds":      func(i int) string { return []string{"a", "b"}[i%2] },
		"never the same": func(i int) string { return time.Duration(i).String() },
	} {
		var f Failure
		logged := 0
		begin := time.Unix(1_000_000, 0)
		for i := range 3600 {
			if log, _ := f.Failed(begin.Add(time.Duration(i)*time.Second), kind(i)); log {
				logged++
			}
		}
		if most := 3 * maxKinds; logged > most || logged < 6 {
			t.Errorf("%s: logged %d times in an hour", name, logged)
		}
	}
}
