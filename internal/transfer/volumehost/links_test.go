package volumehost

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"

	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
)

// link makes the world's path a relative link to a directory with a file, and returns that.
func (w directoryWorld) link() (target string) {
	w.fill(w.root+"/disk/app", "old")
	must(w.T, os.MkdirAll(filepath.Dir(w.dir), 0o755))
	must(w.T, os.Symlink("../disk/app", w.dir))
	return w.root + "/disk/app"
}

func (w directoryWorld) forceImport() error {
	i := volumecopy.Import{ID: "i", Volume: "db", Host: createdAt(w.dir), Replace: true}
	i.Staged = func() error { return nil }
	return errOf(w.Import(w.Context(), "b", i, w.archive("new", "")))
}

func (w directoryWorld) runWith(source string) {
	w.b.with(func() {
		w.b.start("c", "").mount = container.MountPoint{Type: mount.TypeBind, Source: source, RW: true}
	})
}

func TestImportReplacesTheTargetOfALink(t *testing.T) {
	w := newDirectoryWorld(t)
	target := w.link()
	w.bind("db", w.dir)
	w.runWith(w.root) // it can write to the target anyway
	must(t, w.forceImport())
	w.removeOutdated(false)
	w.expect(target, files{"f": "new"})
	kept, _ := filepath.Glob(target + ".replaced-*")
	if !isLink(w.dir) || len(kept) != 1 {
		t.Fatalf("the link stays: %t; kept: %q", isLink(w.dir), kept)
	}
	w.expect(kept[0], files{"f": "old"})
}

func TestNothingIsWrittenThroughADoubtfulLink(t *testing.T) {
	relink := func(w directoryWorld, to string) {
		must(w.T, os.Remove(w.dir))
		must(w.T, os.Symlink(to, w.dir))
	}
	for name, change := range map[string]func(directoryWorld){
		"dangling":       func(w directoryWorld) { relink(w, "../disk/gone") },
		"loop":           func(w directoryWorld) { relink(w, w.dir) },
		"in a mount":     func(w directoryWorld) { w.runWith(w.root + "/srv") },
		"in a host path": func(w directoryWorld) { w.bind("other", w.root+"/srv") },
		"through a volume": func(w directoryWorld) {
			w.b.with(func() { w.b.create("other", nil) })
			must(w.T, os.Symlink(w.root+"/disk", w.b.dir("other")+"/planted"))
			relink(w, w.b.dir("other")+"/planted/app")
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newDirectoryWorld(t)
			w.link()
			change(w)
			w.refused(w.forceImport(), volumecopy.Unsupported)
			w.expect(w.root, files{"disk/app/f": "old"})
		})
	}
}
