package statedir

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/cluster/protocol"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestStateSurvivesCrashes(t *testing.T) {
	whole := &State{
		ListenAddr:    "0.0.0.0:2377",
		AdvertiseAddr: "192.0.2.1:2377",
		DataAddr:      "192.0.2.1",
		RaftID:        7,
		Managers:      []protocol.ManagerAddr{{NodeID: "m1", Addr: "192.0.2.2:2377"}},
	}
	write := func(t *testing.T, dir, name, content string) {
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
	}
	for _, c := range []struct {
		name    string
		prepare func(t *testing.T, dir string)
		want    *State
		err     string
	}{
		{"no file", func(*testing.T, string) {}, nil, ""},
		{"saved", func(t *testing.T, dir string) { must(t, whole.Save(dir)) }, whole, ""},
		{"saved over an older one", func(t *testing.T, dir string) {
			must(t, (&State{ListenAddr: "old"}).Save(dir))
			must(t, whole.Save(dir))
		}, whole, ""},
		{"crash before the rename", func(t *testing.T, dir string) {
			must(t, whole.Save(dir))
			write(t, dir, StateFile+".new", `{"Listen`)
		}, whole, ""},
		{"crash before the first rename", func(t *testing.T, dir string) { write(t, dir, StateFile+".new", `{}`) }, nil, ""},
		{"damaged", func(t *testing.T, dir string) { write(t, dir, StateFile, `{"ListenAddr":`) }, nil, "is damaged"},
		{"unreadable", func(t *testing.T, dir string) { must(t, os.Mkdir(filepath.Join(dir, StateFile), 0o700)) },
			nil, "read this node's state"},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			c.prepare(t, dir)
			got, err := Load(dir)
			if !reflect.DeepEqual(got, c.want) {
				t.Errorf("loaded %+v, want %+v", got, c.want)
			}
			if (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
				t.Errorf("error %v, want %q", err, c.err)
			}
		})
	}
}

func TestStateIsPrivate(t *testing.T) {
	dir := t.TempDir()
	must(t, new(State).Save(dir))
	info, err := os.Stat(filepath.Join(dir, StateFile))
	must(t, err)
	if info.Mode().Perm() != 0o600 {
		t.Errorf("mode %v, want 0600", info.Mode().Perm())
	}
}

func TestFailedWriteNamesTheFileOnce(t *testing.T) {
	path := filepath.Join(t.TempDir(), "missing", StateFile)
	if err := WriteFile(path, nil); err == nil || strings.Count(err.Error(), path) != 1 {
		t.Errorf("error %v", err)
	}
}
