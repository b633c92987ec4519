package node

import (
	"net"
	"os"
	"path/filepath"
	"testing"
)

func TestSocketOfSystemdIsUsedOnlyAtTheConfiguredPath(t *testing.T) {
	for _, c := range []struct {
		name             string
		configure        func(t *testing.T, passed string) (path string)
		adopted, removed bool
	}{
		{"the same path", func(_ *testing.T, passed string) string { return passed }, true, false},
		{"a link to it", func(t *testing.T, passed string) string {
			must(t, os.Symlink(passed, passed+"2"))
			return passed + "2"
		}, true, false},
		{"another path", func(_ *testing.T, passed string) string { return passed + "2" }, false, true},
		{"what a daemon has left in its place", func(t *testing.T, passed string) string {
			must(t, os.Remove(passed))
			l, err := createSocket(passed)
			must(t, err)
			must(t, l.Close())
			return passed
		}, false, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir, err := os.MkdirTemp("", "s") // the test's name is too long for the path of a socket
			must(t, err)
			defer os.RemoveAll(dir)
			name := filepath.Join(dir, "m.sock")
			passed, err := net.ListenUnix("unix", &net.UnixAddr{Name: name, Net: "unix"})
			must(t, err)
			passed.SetUnlinkOnClose(false)
			defer passed.Close()
			adopted := adoptSocket(passed, c.configure(t, name))
			if _, err := os.Stat(name); adopted != c.adopted || (err != nil) != c.removed {
				t.Errorf("adopted: %v, its file: %v", adopted, err)
			}
		})
	}
}
