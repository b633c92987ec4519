package replicadata

import (
	"testing"
	"time"
)

func TestExpired(t *testing.T) {
	const gb = 1 << 30
	young := []Unused{{"a", time.Minute, gb}, {"b", Retention - 1, gb}, {"c", time.Hour, gb}}
	for name, c := range map[string]struct {
		Expiring
		want string
	}{
		"room":              {Expiring{young, 5 * gb, 5 * gb, 0}, ""},
		"unknown disk":      {Expiring{young, 0, 0, 0}, ""},
		"nearly full":       {Expiring{young, 3 * gb, 5 * gb, 0}, "bc"},
		"full":              {Expiring{young, 0, 5 * gb, 0}, "bca"},
		"release":           {Expiring{young, 6 * gb, 5 * gb, 7 * gb}, "b"},
		"release too large": {Expiring{young, 6 * gb, 5 * gb, 10 * gb}, ""},
		"due":               {Expiring{append([]Unused{{"d", Retention, 1}}, young...), 9 * gb, 5 * gb, 0}, "d"},
		"due makes room":    {Expiring{append([]Unused{{"d", Retention, gb}}, young...), 4 * gb, 5 * gb, 0}, "d"},
		"nothing to gain":   {Expiring{[]Unused{{"a", time.Hour, 4096}}, 0, 5 * gb, 0}, ""},
	} {
		got := ""
		for _, v := range c.Expired() {
			got += v.Name
		}
		if got != c.want {
			t.Errorf("%s: %q expire, want %q", name, got, c.want)
		}
	}
}
