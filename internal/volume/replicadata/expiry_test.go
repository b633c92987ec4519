package replicadata

import (
	"testing"
)

func TestExpired(t *testing.T) {
	const gb = 1 << 30
	const long = ShortageGrace
	young := []Unused{{"a", long, gb, long}, {"b", Retention - 1, gb, long}, {"c", 2 * long, gb, long}}
	const db = "db.1_data-0123456789"
	versions := append([]Unused{{db + "-before-x", 1, gb, 0}, {db + "-before-y", 2, gb, 0}}, young...)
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
		"due":               {Expiring{append([]Unused{{"d", Retention, 1, 0}}, young...), 9 * gb, 5 * gb, nil}, "d"},
		"due makes room":    {Expiring{append([]Unused{{"d", Retention, gb, 0}}, young...), 4 * gb, 5 * gb, nil}, "d"},
		"nothing to gain":   {Expiring{[]Unused{{"a", long, 4096, long}}, 0, 5 * gb, nil}, ""},
		"brief shortage":    {Expiring{[]Unused{{"a", Retention - 1, gb, long - 1}}, 0, 5 * gb, nil}, ""},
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
