package volumehost

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/miniswarm/miniswarm/internal/testkit/wait"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
)

type writerFunc func(p []byte)

func (f writerFunc) Write(p []byte) (int, error) { f(p); return len(p), nil }

func (w *world) importOnB(archive io.Reader, i volumecopy.Import) error {
	i.ID, i.Volume = noise(8), "db"
	if i.Staged == nil {
		i.Staged = func() error { return nil }
	}
	return errOf(w.Import(w.Context(), "b", i, archive))
}

func TestAnExportIsReadAfterThePause(t *testing.T) {
	w := newWorld(t)
	atPause := files{"table": noise(6 << 20)}
	w.a.run("db.1")
	w.a.with(func() { w.a.onPause = func(string) { w.a.set("db", atPause) } })
	var archive bytes.Buffer
	r, err := w.Export(t.Context(), "a", exportOfDB, writerFunc(func(p []byte) {
		if archive.Len() == 0 {
			if w.a.paused("db.1") {
				t.Error("the writer waits for the archive's reader")
			}
			w.a.set("db", second)
			w.refused(w.Remove(t.Context(), "a", "db"), volumecopy.Busy)
		}
		archive.Write(p)
	}), nil)
	if left, _ := os.ReadDir(string(w.a.place)); err != nil || r.Paused == 0 || len(left) > 0 {
		t.Fatalf("%+v, left %v: %v", r, left, err)
	}
	must(t, w.importOnB(&archive, volumecopy.Import{}))
	w.expect(w.b.dir("db"), atPause)
}

func TestAStartSpoilsAnExportWithoutPause(t *testing.T) {
	w := newWorld(t)
	w.a.set("db", files{"table": noise(6 << 20)})
	started := false
	_, err := w.Export(t.Context(), "a", exportOfDB, writerFunc(func([]byte) {
		if !started {
			started = true
			w.a.with(func() { w.a.start("job", "db").stop() })
		}
	}), nil)
	if w.refused(err, volumecopy.InUse); !strings.Contains(err.Error(), "choose a time") {
		t.Errorf("no hint in %q", err)
	}
}

func TestAJobThatHasRunBeforeSpoilsNoExport(t *testing.T) {
	w := newWorld(t)
	before := files{"table": noise(6 << 20)}
	w.a.set("db", before)
	w.a.with(func() { w.a.start("job.1", "db").stop() })
	var archive bytes.Buffer
	must(t, errOf(w.Export(t.Context(), "a", exportOfDB, writerFunc(func(p []byte) {
		if archive.Len() == 0 {
			w.a.with(func() { w.a.start("job.2", "db") })
			w.a.set("db", second)
		}
		archive.Write(p)
	}), nil)))
	must(t, w.importOnB(&archive, volumecopy.Import{}))
	w.expect(w.b.dir("db"), before)
}

// In 'export | import', the import cannot see the exit code of the export.
func TestASpoiledExportCannotBeImported(t *testing.T) {
	w := newWorld(t)
	w.a.set("db", files{"a": noise(6 << 20), "b": "gone"})
	var archive bytes.Buffer
	_, err := w.Export(t.Context(), "a", exportOfDB, writerFunc(func(p []byte) {
		_ = os.Remove(filepath.Join(w.a.dir("db"), "b"))
		archive.Write(p)
	}), nil)
	w.refused(err, volumecopy.InUse)
	w.refused(w.importOnB(&archive, volumecopy.Import{}), volumecopy.BadArchive)
}

func TestAFailedImportChangesNothing(t *testing.T) {
	w := newWorld(t)
	must(t, os.Symlink("/etc/passwd", filepath.Join(w.a.dir("db"), "link")))
	must(t, errOf(w.Copy(t.Context(), aToB("c"), nil)))
	var buffer strings.Builder
	r, err := w.Export(t.Context(), "b", volumecopy.Export{ID: "e", Volume: "db", Standby: true}, &buffer, nil)
	if err != nil || r.OutsideLinks != 1 {
		t.Fatalf("%+v: %v", r, err)
	}
	archive := func() io.Reader { return strings.NewReader(buffer.String()) }
	w.b.with(func() { w.b.create("db", nil) })
	w.b.set("db", second)
	force := volumecopy.Import{Replace: true, KeepOutsideLinks: true}

	w.refused(w.importOnB(archive(), volumecopy.Import{KeepOutsideLinks: true}), volumecopy.HasData)
	w.refused(w.importOnB(archive(), volumecopy.Import{Replace: true}), volumecopy.OutsideLink)
	w.refused(w.importOnB(io.LimitReader(archive(), int64(buffer.Len()-1024)), force), volumecopy.BadArchive)
	w.refused(w.importOnB(strings.NewReader(noise(8<<20)), force), volumecopy.BadArchive)
	broken := errors.New("broken")
	if err := w.importOnB(io.MultiReader(archive(), iotest.ErrReader(broken)), force); !errors.Is(err, broken) {
		t.Fatal(err)
	}
	w.b.restart()
	late := force
	late.Staged = func() error { w.b.run("late"); return nil }
	w.refused(w.importOnB(archive(), late), volumecopy.InUse)
	w.expect(w.b.dir("db"), second)
	wait.For(t, "nothing is staged", func() bool { return !w.b.place.has(string(incoming)) })

	w.b.with(w.b.containers["late"].stop)
	must(t, w.importOnB(archive(), force))
	w.expect(w.b.dir("db"), first)
}

func TestVolumesAreExportedAtOneMoment(t *testing.T) {
	w := newWorld(t)
	pauses := 0
	w.a.with(func() {
		w.a.create("log", nil)
		w.a.start("db.1", "db")
		w.a.onPause = func(string) { pauses++; w.a.set("db", files{"n": "db"}); w.a.set("log", files{"n": "log"}) }
	})
	var archives bytes.Buffer
	e := volumecopy.Export{ID: "e", Volume: "log", With: []string{"db"}, MaxPause: wait.Limit}
	must(t, errOf(w.Export(t.Context(), "a", e, writerFunc(func(p []byte) {
		if archives.Len() == 0 {
			w.a.set("db", second)
		}
		archives.Write(p)
	}), nil)))
	for _, want := range []string{"log", "db"} {
		var got []byte
		for r := tar.NewReader(&archives); errOf(r.Next()) == nil; {
			data, _ := io.ReadAll(r)
			got = append(got, data...)
		}
		if string(got) != want {
			t.Errorf("the archive of %s has %q", want, got)
		}
	}
	w.a.with(func() {
		if pauses != 1 {
			t.Errorf("%d pauses", pauses)
		}
	})
}
