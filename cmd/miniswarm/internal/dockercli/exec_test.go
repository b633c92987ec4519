package dockercli

import "testing"

func TestCopyTellsReplicasFromLocalPaths(t *testing.T) {
	for _, c := range []struct{ system, arg, want string }{
		{"linux", "web.1:/etc", "web.1"}, {"linux", "./a:b", ""}, {"linux", "/a:b", ""}, {"darwin", "c:/etc", "c"},
		{"windows", "web.1:/etc", "web.1"}, {"windows", `C:\x`, ""}, {"windows", "c:/x", ""}, {"windows", `.\x`, ""},
		{"windows", `\\?\C:\x`, ""}, {"windows", "c.1:/etc", "c.1"},
	} {
		if got := replicaOf(c.system, c.arg); got != c.want {
			t.Errorf("%s on %s: got %q, want %q", c.arg, c.system, got, c.want)
		}
	}
}
