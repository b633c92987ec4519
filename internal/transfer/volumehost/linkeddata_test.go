package volumehost

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestOnlyLinksToWrittenFilesOutsideMountsAreData(t *testing.T) {
	view := containerView{root: t.TempDir(), mounts: []string{"/data", "/wal"}, created: time.Now().Add(-time.Hour)}
	write := func(path string, at time.Time) {
		must(t, os.MkdirAll(filepath.Dir(view.root+path), 0o755))
		must(t, os.WriteFile(view.root+path, []byte("content"), 0o644))
		must(t, os.Chtimes(view.root+path, at, at))
	}
	for _, path := range []string{"/usr/bin/python", "/usr/lib/app/main.py"} {
		write(path, view.created.Add(-time.Hour))
	}
	for _, path := range []string{"/data/own", "/wal/1", "/ts/16384/1", "/tmp/lock", "/usr/lib/app/__pycache__/main.pyc"} {
		write(path, time.Now())
	}
	must(t, os.Symlink("/ts", view.root+"/alias"))
	for text, want := range map[string]string{
		"/ts": "/ts", "../ts/16384/1": "/ts/16384/1", "/alias": "/ts", "../../../ts": "/ts",
		"/usr/bin/python": "", "/usr/lib/app": "", "/wal": "", "../wal/1": "", "/data/own": "", "own": "", "/tmp/lock": "",
		"/missing": "", "link": "",
	} {
		must(t, os.Symlink(text, view.root+"/data/link"))
		got := ""
		for _, found := range view.linkedData(t.Context(), "/data") {
			got += found.Target
		}
		if got != want {
			t.Errorf("a link to %s has the data %q, want %q", text, got, want)
		}
		must(t, os.Remove(view.root+"/data/link"))
	}
}
