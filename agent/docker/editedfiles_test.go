package docker

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
)

func TestEditedFiles(t *testing.T) {
	newFile := func() fs.FileInfo {
		name := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(name, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		info, err := os.Stat(name)
		if err != nil {
			t.Fatal(err)
		}
		return info
	}
	file, old := newFile(), newFile()
	for _, c := range []struct {
		mount    string
		mounted  fs.FileInfo
		modified time.Duration // after the start, which was an hour ago
		want     string
	}{
		{"/srv/p/app.conf:ro", file, -time.Minute, ""},
		{"/srv/p/app.conf:ro", file, time.Minute, "may still use"},
		{"/srv/p/Caddyfile:ro", file, time.Minute, "may still use"},
		{"/srv/p/app.conf:ro", file, 2 * time.Hour, ""},
		{"/srv/p/access.log:ro", file, time.Minute, ""},
		{"/srv/p/app.conf", file, time.Minute, ""},
		{"/srv/p/app.conf", old, -time.Minute, "old file"},
		{"/srv/p/data/app.conf:ro", old, time.Minute, ""},
		{"/etc/localtime:ro", old, time.Minute, ""},
		{"/etc/app.conf:ro", old, time.Minute, "old file"},
	} {
		source, readOnly := strings.CutSuffix(c.mount, ":ro")
		m := mount.Mount{Type: mount.TypeBind, Source: source, Target: source, ReadOnly: readOnly}
		started, got := file.ModTime().Add(-c.modified), ""
		if isEditedByUser(m, []mount.Mount{m, {Type: mount.TypeBind, Source: "/srv/p/data", Target: "/data"}}) {
			got = describeEdit(m, file, c.mounted, started, started.Add(time.Hour))
		}
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s, modified after %v: got %q, want %q", c.mount, c.modified, got, c.want)
		}
	}
}
