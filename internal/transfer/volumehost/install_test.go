package volumehost

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/internal/volume/treecopy"
)

func usersPath(name, path string) volumecopy.HostPath {
	return volumecopy.HostPath{HostData: cluster.HostData{Volume: name, Path: path}}
}

// archive returns one with the file f, and with a link to another directory unless that is "".
func (w directoryWorld) archive(text, link string) *bytes.Buffer {
	dir, out := w.TempDir(), &bytes.Buffer{}
	if w.fill(dir, text); link != "" {
		must(w.T, os.Symlink(link, filepath.Join(dir, "link")))
	}
	must(w.T, errOf(treecopy.Export(w.Context(), dir, out, nil, nil)))
	return out
}

// restore begins a forced restore.
func (w directoryWorld) restore(origin string, paths ...volumecopy.HostPath) *Restore {
	w.b.stop()
	r, err := NewRestore(w.Context(), openEngine(w.T, w.b.address), origin, true, slog.New(slog.DiscardHandler))
	must(w.T, err)
	for _, p := range paths {
		r.AtPath(p, 1)
	}
	return r
}

func TestRestoreWritesOnlyToVacantPaths(t *testing.T) {
	w, ctx := newDirectoryWorld(t), t.Context()
	file := usersPath("conf", w.root+"/home/app.conf")
	file.File = true
	paths := []volumecopy.HostPath{usersPath("db", w.dir), file, usersPath("disk", w.root+"/disk")}
	must(t, os.MkdirAll(w.root+"/disk/"+lostAndFound, 0o700))
	for range 2 { // as after an interruption
		r := w.restore("backup", paths...)
		must(t, r.CheckSpace(0, w.root, 0))
		for _, p := range paths {
			must(t, r.Check(ctx, p.Volume))
			must(t, r.Stage(ctx, p.Volume, createdLabels, w.archive(p.Volume, "")))
			must(t, r.Activate(ctx, p.Volume))
		}
		must(t, r.Close(ctx))
	}
	if st, _ := os.Stat(w.root + "/home"); st.Mode().Perm() != 0o700 {
		t.Errorf("the parent has the mode %s", st.Mode())
	}
	r := w.restore("another backup", paths...)
	for _, p := range paths {
		w.refused(r.Check(ctx, p.Volume), volumecopy.HasData)
	}
	r.AtPath(usersPath("huge", w.root+"/huge"), 1<<60)
	w.refused(r.CheckSpace(0, w.root, 0), volumecopy.NoSpace)
	w.b.restart()
	w.removeOutdated(false)
	w.expect(w.root, files{"srv/app/f": "db", "home/app.conf": "conf", "disk/f": "disk"})
}

func TestRestoreFollowsNoRestoredLink(t *testing.T) {
	w, ctx, outside := newDirectoryWorld(t), t.Context(), t.TempDir()
	must(t, os.Symlink(outside, w.root+"/link"))
	must(t, w.restore("1", usersPath("db", w.root+"/link")).Check(ctx, "db"))
	w.fill(outside, "other")
	w.refused(w.restore("1", usersPath("db", w.root+"/link")).Check(ctx, "db"), volumecopy.HasData)
	outer := usersPath("db", w.dir)
	w.refused(w.restore("1", outer, usersPath("in", w.dir+"/link/x")).Check(ctx, "in"), volumecopy.Unsupported)

	must(t, os.Symlink(w.dir, w.root+"/alias"))
	r := w.restore("1", outer, usersPath("in", w.root+"/alias/link/x"))
	must(t, r.Stage(ctx, "db", nil, w.archive("1", outside)))
	must(t, r.Activate(ctx, "db"))
	w.refused(r.Activate(ctx, "in"), volumecopy.Unsupported)
}

func TestCrashWhileUsersDirectoryIsReplaced(t *testing.T) {
	for _, fills := range []bool{false, true} {
		t.Run("", func(t *testing.T) {
			w := newDirectoryWorld(t)
			w.stage("new")
			staged, err := inode(w.b.place.dir(incoming))
			must(t, err)
			a, want := activation{ID: "new", Slot: incoming, Inode: staged, Directory: w.dir, Fills: fills}, "new"
			if fills {
				must(t, os.MkdirAll(w.dir, 0o755))
			} else {
				a.Kept, want = w.dir+".kept", "mine"
				w.fill(a.Kept, want)
			}
			must(t, w.b.place.write(activationFile, a))
			w.b.restart()
			if activated, err := w.Discard(t.Context(), "b", "db", "new"); err != nil || activated != fills {
				t.Errorf("activated %t, %v", activated, err)
			}
			w.b.stop()
			w.expect(w.root, files{"srv/app/f": want})
			if w.b.place.hasArrivedAt(w.dir) {
				t.Error("a later move may delete the user's directory")
			}
		})
	}
}

func TestExportTogetherPausesWritersOfAFile(t *testing.T) {
	w := newDirectoryWorld(t)
	file := usersPath("file", w.dir+"/state")
	file.File = true
	w.fill(w.dir, "a neighbor")
	i := volumecopy.Import{ID: "i", Volume: "file", Host: file, Staged: func() error { return nil }}
	must(t, errOf(w.Import(t.Context(), "a", i, w.archive("early", ""))))
	w.a.with(func() {
		w.a.start("c", "").mount = container.MountPoint{Type: mount.TypeBind, Source: file.Path, RW: true}
		w.a.onPause = func(string) { _ = os.WriteFile(file.Path, []byte("the last write"), 0o644) }
	})
	e, out := exportOfDB, &bytes.Buffer{}
	e.With, e.Paths = []string{"file"}, []volumecopy.HostPath{file}
	e.WaitAt = func(volumecopy.Barrier) (bool, error) { return false, nil }
	must(t, errOf(w.Export(t.Context(), "a", e, out, nil)))
	if !bytes.Contains(out.Bytes(), []byte("the last write")) || bytes.Contains(out.Bytes(), []byte("a neighbor")) {
		t.Error("the archive does not have just the file, as it was in the pause")
	}
}

func TestStoppedComposeContainerLetsAPathMove(t *testing.T) {
	w := newDirectoryWorld(t)
	w.fill(w.dir, "data")
	for status, mayLeave := range map[container.ContainerState]bool{"exited": true, "running": false} {
		c := &fakeContainer{mount: container.MountPoint{Type: mount.TypeBind, Source: w.dir}}
		c.state.Status = status
		w.b.with(func() { w.b.containers["c"] = c })
		info, err := w.InspectPath(t.Context(), "b", usersPath("db", w.dir), false)
		if err != nil || (info.Directory.CannotLeave == "") != mayLeave {
			t.Errorf("%s: got %q, %v", status, info.Directory.CannotLeave, err)
		}
	}
}
