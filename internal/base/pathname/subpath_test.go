package pathname

import "testing"

func TestOnlyWithinTreatsTheRootAsAParent(t *testing.T) {
	for _, c := range []struct {
		path, dir         string
		within, hasPrefix bool
	}{
		{"/a", "/a", true, true},
		{"/a/b", "/a", true, true},
		{"/ab", "/a", false, false},
		{"/a", "/", true, false},
		{"/", "/", true, true},
		{"/a", "", true, true},
	} {
		if Within(c.path, c.dir) != c.within || HasPrefix(c.path, c.dir) != c.hasPrefix {
			t.Errorf("want %+v", c)
		}
	}
}
