package archive

import (
	"archive/tar"
	"bytes"
	"io"
	"testing"
)

func TestALinkToSavedDataIsNotLeftOut(t *testing.T) {
	for name, tc := range map[string]struct {
		path   string
		target Volume
		want   int
	}{
		"on the same node": {"/srv/data", Volume{NodeID: "a", Path: "/disk"}, 0},
		"on another node":  {"/srv/data", Volume{NodeID: "b", Path: "/disk"}, 1},
		"another path":     {"/srv/data", Volume{NodeID: "a", Path: "/disk/d"}, 1},
		"a named volume":   {"", Volume{NodeID: "a", Path: "/disk"}, 1},
	} {
		var export bytes.Buffer
		files := tar.NewWriter(&export)
		_ = files.WriteHeader(&tar.Header{Name: "./", Typeflag: tar.TypeDir})
		_ = files.WriteHeader(&tar.Header{Name: "./db", Typeflag: tar.TypeSymlink, Linkname: "/disk/db"})
		_ = files.Close()
		tc.target.Name = "target"
		index := Index{Volumes: []Volume{{Name: "data", NodeID: "a", Path: tc.path}, tc.target}}
		w, err := NewWriter(io.Discard, "a passphrase", index, true)
		if err == nil {
			err = w.Volume(w.Index().Volumes[0], &export)
		}
		if err != nil {
			t.Fatal(err)
		}
		if got := w.OutsideLinks(); len(got) != tc.want {
			t.Errorf("%s: got %v, want %d omissions", name, got, tc.want)
		}
	}
}
