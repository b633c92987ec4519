package timeout

import (
	"testing"
	"time"
)

func TestSpellings(t *testing.T) {
	for _, text := range []string{"90", "90s", "90S", "1m30s", "1.5m", " 90.0 "} {
		var l Limit
		if err := l.Set(text); err != nil || time.Duration(l) != 90*time.Second {
			t.Errorf("%q is %s, %v", text, &l, err)
		}
	}
	for _, text := range []string{"", "-1s", "-1", "soon", "1m30", "99999999999999999999"} {
		var l Limit
		if l.Set(text) == nil {
			t.Errorf("%q is accepted as %s", text, &l)
		}
	}
}
