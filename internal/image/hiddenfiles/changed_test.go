package hiddenfiles

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"

	"github.com/miniswarm/miniswarm/cluster"
)

// layers reads "a=1 b=2|a=3" as two layers. Each has its text in place of a digest.
func layers(text string) (blobs []cluster.Blob) {
	for layer := range strings.SplitSeq(text, "|") {
		blobs = append(blobs, cluster.Blob{Digest: layer})
	}
	return blobs
}

func openLayer(b cluster.Blob) (io.ReadCloser, error) {
	var buf bytes.Buffer
	compressed := gzip.NewWriter(&buf)
	archive := tar.NewWriter(compressed)
	for file := range strings.FieldsSeq(b.Digest) {
		name, content, ok := strings.Cut(file, "=")
		if !ok {
			return nil, os.ErrNotExist
		}
		if err := archive.WriteHeader(&tar.Header{Name: name, Size: int64(len(content))}); err != nil {
			return nil, err
		}
		if _, err := io.WriteString(archive, content); err != nil {
			return nil, err
		}
	}
	return io.NopCloser(&buf), errors.Join(archive.Close(), compressed.Close())
}

var mounts = []mount.Mount{
	{Type: mount.TypeVolume, Source: "v", Target: "/s/"},
	{Type: mount.TypeTmpfs, Target: "/s/tmp"},
	{Type: mount.TypeVolume, Target: "/anonymous"},
	{Type: mount.TypeVolume, Source: "v", Target: "/nocopy", VolumeOptions: &mount.VolumeOptions{NoCopy: true}},
	{Type: mount.TypeVolume, Source: "v", Target: "/sub", VolumeOptions: &mount.VolumeOptions{Subpath: "dir"}},
}

func TestChanged(t *testing.T) {
	for _, c := range []struct{ name, before, after, want string }{
		{"edited and added", "s/a=1 s/b=1", "s/a=2 s/b=1 ./s/c=1", "a c"},
		{"shared base", "unreadable|s/a=1", "unreadable|s/a=2", "a"},
		{"other mounts", "", "src/a=1 s/tmp/a=1 anonymous/a=1 nocopy/a=1", ""},
		{"subpath", "", "sub/a=1", "dir/a"},
		{"overwritten", "s/a=1", "s/a=2|s/a=1", ""},
		{"whiteout", "", "s/d/a=1 s/dd=1|s/.wh.d=", "dd"},
		{"opaque directory", "", "s/a=1|s/b=1 s/.wh..wh..opq=", "b"},
	} {
		files, err := Changed(t.Context(), openLayer, layers(c.before), layers(c.after), mounts)
		var got []string
		for _, f := range files {
			got = append(got, f.InVolume)
		}
		if err != nil || strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %q, %v; want %q", c.name, got, err, c.want)
		}
	}
}

func TestHides(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "a"), []byte("1"), 0o600); err != nil {
		t.Fatal(err)
	}
	for layer, want := range map[string]bool{"s/a=1": false, "s/a=2": true, "s/a=11": true, "s/b=1": true} {
		files, err := Changed(t.Context(), openLayer, nil, layers(layer), mounts)
		if err != nil {
			t.Fatal(err)
		}
		if got := hides(t.Context(), dir, files[0]); got != want {
			t.Errorf("%s: got %t, want %t", layer, got, want)
		}
	}
}
