package replicadata

import "testing"

func TestWhichPathsHoldNoData(t *testing.T) {
	for path, want := range map[string]struct{ at, below bool }{
		"/":                        {false, false},
		"/var/lib/mysql":           {false, false},
		"/var/logs":                {false, false},
		"/var/log":                 {true, true},
		"/var/cache/nginx":         {true, true},
		"/app/node_modules":        {true, true},
		"/tmp/data":                {false, true},
		"/var/cache/bind/zone":     {false, false},
		"/var/cache/bind/tmp/zone": {false, false},
	} {
		if IsScratch(path) != want.at || IsInScratch(path) != want.below {
			t.Errorf("%s: scratch %t, in scratch %t, want %+v", path, IsScratch(path), IsInScratch(path), want)
		}
	}
}
