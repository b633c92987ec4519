package engineclient

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

// listen returns a socket's path, and a second path to it, as /var/run/docker.sock is one to /run/docker.sock.
func listen(t *testing.T) (path, link string) {
	path = filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	if err := os.Symlink(path, path+"2"); err != nil {
		t.Fatal(err)
	}
	return path, path + "2"
}

func units(path, socket, service string, stoppedAt int) string {
	return fmt.Sprintf("Listen=%s (Stream)\nActiveState=%s\nInactiveEnterTimestampMonotonic=0\n\n"+
		"ActiveState=%s\nInactiveEnterTimestampMonotonic=%d\n", path, socket, service, stoppedAt)
}

func TestStoppedEngineIsNotStarted(t *testing.T) {
	path, link := listen(t)
	for _, tt := range []struct {
		name, units string
		want        error
		questions   int // for two connections
	}{
		{"running", units(path, "active", "active", 0), nil, 2},
		{"starting again", units(path, "active", "activating", 7), nil, 2},
		{"not started since the boot", units(path, "active", "inactive", 0), nil, 2},
		{"stopping", units(path, "active", "deactivating", 0), ErrStopped, 1},
		{"stopped", units(path, "active", "inactive", 7), ErrStopped, 1},
		{"killed after the stop timeout", units(path, "active", "failed", 7), ErrStopped, 1},
		{"started by hand", units(path, "inactive", "inactive", 7), nil, 1},
		{"another engine", units(t.TempDir(), "active", "inactive", 7), nil, 1},
		{"no systemd", "", nil, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			questions := 0
			d := Dialer{show: func() (string, error) { questions++; return tt.units, nil }}
			dial := func(want error) {
				conn, err := d.DialContext(t.Context(), "unix", link)
				if err == nil {
					conn.Close()
				}
				if !errors.Is(err, want) {
					t.Errorf("%s: got %v, want %v", tt.name, err, want)
				}
			}
			dial(tt.want)
			dial(tt.want)
			if questions != tt.questions {
				t.Errorf("%s: systemd was asked %d times, want %d", tt.name, questions, tt.questions)
			}
			tt.units = units(path, "active", "active", 7)
			time.Sleep(stoppedFor)
			dial(nil)
		})
	}
}
