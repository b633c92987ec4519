package meter

import (
	"math"
	"testing"
	"time"
)

func TestWhichConnectionsAreUnanswered(t *testing.T) {
	const ms, s = time.Millisecond, time.Second
	for name, c := range map[string]struct {
		exchange
		want bool
	}{
		"never used":                        {exchange{s, s, 0, 0, 0}, false},
		"the first request":                 {exchange{s, s, 1, 0, 1}, true},
		"a server that hangs":               {exchange{60 * s, 60 * s, 1, 0, 1}, true},
		"a request that has just arrived":   {exchange{4 * ms, s, 5, 4, 1}, false},
		"a later request":                   {exchange{s, 3 * s, 5, 4, 1}, true},
		"answered":                          {exchange{s, s - 8*ms, 5, 5, 1}, false},
		"answered at once":                  {exchange{s, s, 9, 9, 1}, false},
		"the only request answered at once": {exchange{s, s, 1, 1, 1}, false},
		"the next request came at once":     {exchange{s, s, 9, 8, 9}, true},
		"the reply to a ping, long ago":     {exchange{15 * s, 15*s + 30*ms, 9, 9, 9}, false},
		"a stream of log lines":             {exchange{s, 900 * s, 500, 0, 500}, false},
	} {
		if got := c.unanswered(); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestUnansweredIsUnknownIfTheKernelDoesNotTell(t *testing.T) {
	var u unanswered
	for open, want := range map[float64]bool{0: false, 10: true, mostAsked + 1: true, unknown: true} {
		if got := u.sample(t.TempDir(), open, time.Now(), 1); math.IsNaN(got) != want {
			t.Errorf("%v of %v", got, open)
		}
	}
}
