package replicadata

import (
	"testing"
	"time"
)

func TestExpired(t *testing.T) {
	const gb = 1 << 30
	young := []Unused{{"a", time.Minute, gb}, {"b", Retention - 1, gb}, {"c", time.Hour, gb}}
	const db = "db.1_data-0123456789"
	versions := append([]Unused{{db + "-before-x", 1, gb}, {db + "-before-y", 2, gb}}, young...)
	for name, c := range map[string]struct {
		Expiring
		want string
	}{
		"room":              {Expiring{young, 5 * gb, 5 * gb, nil}, ""},
		"unknown disk":      {Expiring{young, 0, 0, nil}, ""},
		"nearly full":       {Expiring{young, 3 * gb, 5 * gb, nil}, "bc"},
		"full":              {Expiring{young, 0, 5 * gb, nil}, "bca"},
		"release":           {Expiring{versions, 6 * gb, 5 * gb, map[string]int64{db: 7 * gb}}, db + "-before-y"},
		"release too large": {Expiring{versions, 6 * gb, 5 * gb, map[string]int64{db: 9 * gb}}, ""},
		"due":               {Expiring{append([]Unused{{"d", Retention, 1}}, young...), 9 * gb, 5 * gb, nil}, "d"},
		"due makes room":    {Expiring{append([]Unused{{"d", Retention, gb}}, young...), 4 * gb, 5 * gb, nil}, "d"},
		"nothing to gain":   {Expiring{[]Unused{{"a", time.Hour, 4096}}, 0, 5 * gb, nil}, ""},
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
