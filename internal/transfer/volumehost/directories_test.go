package volumehost

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/internal/volume/treecopy"
)

var createdLabels = map[string]string{cluster.LabelCreateFolder: "true"}

func createdAt(dir string) volumecopy.HostPath {
	return volumecopy.HostPath{HostData: cluster.HostData{Volume: "db", Path: dir}, Created: true}
}

// directoryWorld has a host directory for node b. Both nodes see one file system, so only test/e2e has whole moves.
type directoryWorld struct {
	*world
	root, dir string
}

func newDirectoryWorld(t *testing.T) directoryWorld {
	root := t.TempDir()
	return directoryWorld{newWorld(t), root, filepath.Join(root, "srv", "app")}
}

func (w directoryWorld) fill(dir, text string) {
	must(w.T, os.MkdirAll(dir, 0o755))
	must(w.T, os.WriteFile(filepath.Join(dir, "f"), []byte(text), 0o644))
}

func (w directoryWorld) bind(name, dir string) {
	w.b.with(func() {
		v := w.b.create(name, createdLabels)
		v.Options = bindOptions(dir)
		w.b.volumes[name] = v
	})
}

// stage leaves b stopped, with a complete copy whose file contains the id.
func (w directoryWorld) stage(id string, ancestors ...treecopy.Fingerprint) {
	w.b.stop()
	p := w.b.place
	must(w.T, p.clear(incoming))
	must(w.T, p.stageIn(existingParent(w.dir)))
	w.fill(p.dir(incoming), id)
	must(w.T, p.write(incoming.file(), record{
		Copy: volumecopy.Copy{ID: id, Origin: "a"}, Labels: createdLabels, Directory: w.dir, Whole: true,
		Ancestors: ancestors,
	}))
}

func (w directoryWorld) arrive(id string, replace bool, ancestors ...treecopy.Fingerprint) error {
	w.stage(id, ancestors...)
	w.b.restart()
	return w.activate(id, replace)
}

func (w directoryWorld) removeOutdated(wantGone bool) {
	w.Helper()
	if gone, err := w.RemoveOutdated(w.Context(), "b", "db"); err != nil || gone != wantGone {
		w.Errorf("the directory is gone: %t, %v", gone, err)
	}
}

// A recovery with --from-copy outdates a directory without copying it. On NFS, it has the current data.
func TestDirectoryIsDeletedOnlyAfterAMove(t *testing.T) {
	w := newDirectoryWorld(t)
	w.fill(w.dir, "current")
	w.bind("db", w.dir)
	w.removeOutdated(false)
	w.expect(w.root, files{"srv/app/f": "current"})

	w.bind("db", w.dir)
	w.refused(w.arrive("1", true), volumecopy.HasData)
	w.expect(w.dir, files{"f": "current"})
}

func TestDirectoryReplacesOutdatedData(t *testing.T) {
	w := newDirectoryWorld(t)
	must(t, w.arrive("1", false))
	w.expect(w.dir, files{"f": "1"})
	must(t, w.arrive("2", true, treecopy.FingerprintOf(t.Context(), w.dir)))
	w.refused(w.arrive("3", false), volumecopy.HasData)
	must(t, errOf(w.Discard(t.Context(), "b", "db", "3")))
	w.expect(w.root, files{"srv/app/f": "2"})
	w.removeOutdated(true)
	must(t, os.Remove(filepath.Dir(w.dir))) // nothing is left in it
	must(t, w.arrive("4", true))
	must(t, w.Remove(t.Context(), "b", "db"))
	w.expect(w.dir, files{"f": "4"})
}

func TestDirectoryWithWritesOfItsOwnIsSetAside(t *testing.T) {
	w := newDirectoryWorld(t)
	must(t, w.arrive("1", false))
	must(t, w.arrive("2", true))
	kept, _ := filepath.Glob(w.dir + ".replaced-*")
	if len(kept) != 1 {
		t.Fatalf("kept %q", kept)
	}
	w.expect(kept[0], files{"f": "1"})
}

func TestDirectoryKeepsOtherFiles(t *testing.T) {
	for name, change := range map[string]func(directoryWorld){
		"no volume":    func(w directoryWorld) { must(w.T, w.Remove(w.Context(), "b", "db")) },
		"recreated":    func(w directoryWorld) { must(w.T, os.Rename(w.dir, w.dir+".old")) },
		"inner volume": func(w directoryWorld) { w.bind("other", w.dir+"/logs") },
		"outer volume": func(w directoryWorld) { w.bind("other", w.root) },
		"other path":   func(w directoryWorld) { w.bind("db", w.dir+"2") },
		"bind mount": func(w directoryWorld) {
			w.b.with(func() {
				w.b.containers["c"] = &fakeContainer{mount: container.MountPoint{Type: mount.TypeBind, Source: w.dir}}
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newDirectoryWorld(t)
			must(t, w.arrive("1", false))
			change(w)
			w.fill(w.dir, "other")
			info, err := w.InspectPath(t.Context(), "b", createdAt(w.dir), true)
			must(t, err)
			w.refused(volumecopy.Compatible(volumecopy.Info{}, info), volumecopy.Unsupported)
			if err := w.arrive("2", true); volumecopy.CodeOf(err) == "" {
				t.Errorf("the activation gives %v", err)
			}
			w.removeOutdated(name == "other path") // where nothing exists
			w.expect(w.dir, files{"f": "other"})
		})
	}
}

func TestDirectoryAppearsDuringActivation(t *testing.T) {
	w := newDirectoryWorld(t)
	w.b.with(func() { w.b.onCreate = func() { w.fill(w.dir, "other") } })
	w.refused(w.arrive("1", true), volumecopy.HasData)
	if w.expect(w.dir, files{"f": "other"}); w.info("b").Exists {
		t.Error("the files have become the volume")
	}
}

func TestCrashWhileDirectoryIsActivated(t *testing.T) {
	for _, state := range []string{"staged", "renamed", "disk gone"} {
		t.Run(state, func(t *testing.T) {
			w := newDirectoryWorld(t)
			w.stage("1")
			p := w.b.place
			staged, err := inode(p.dir(incoming))
			must(t, err)
			must(t, p.write(activationFile,
				activation{ID: "1", Slot: incoming, Inode: staged, Directory: w.dir, Created: true}))
			w.bind("db", w.dir)
			want := files{}
			switch state {
			case "renamed":
				must(t, makeParents(createdAt(w.dir), nil))
				must(t, renameToNew(p.dir(incoming), w.dir))
				want["srv/app/f"] = "1"
			case "disk gone":
				must(t, os.RemoveAll(p.external()))
			}
			w.b.restart()
			activated, err := w.Discard(t.Context(), "b", "db", "1")
			if err != nil || activated != (state == "renamed") || w.info("b").Exists != activated {
				t.Errorf("activated %t, %v, %+v", activated, err, w.info("b"))
			}
			w.b.stop()
			w.expect(w.root, want)
		})
	}
}

func TestOnlyTheLeaderNamesADirectory(t *testing.T) {
	w := newDirectoryWorld(t)
	must(t, w.arrive("1", false))
	for _, dir := range []string{"", w.root} {
		move := volumecopy.Transfer{ID: "m", Volume: "db", From: "b", To: "a", Host: createdAt(dir)}
		w.refused(errOf(w.Precopy(t.Context(), move, nil)), volumecopy.Unsupported)
	}
}

func TestRemovalWaitsUntilTheEngineReleasesAVolume(t *testing.T) {
	w := newDirectoryWorld(t)
	w.bind("db", w.dir)
	w.b.with(func() { w.b.releasesLate = true })
	must(t, w.Remove(t.Context(), "b", "db"))
}

func TestInspectSaysWhetherAnImportKeepsADirectory(t *testing.T) {
	w := newDirectoryWorld(t)
	expect := func(want string) {
		t.Helper()
		info, err := w.InspectPath(t.Context(), "b", createdAt(w.dir), true)
		if err != nil || info.Directory.KeptAs != want {
			t.Errorf("it would be kept as %q, want %q; error: %v", info.Directory.KeptAs, want, err)
		}
	}
	expect("")
	w.fill(w.dir, "never moved")
	expect(w.dir + ".replaced-TIME")

	must(t, os.RemoveAll(w.dir))
	must(t, w.arrive("1", false))
	expect("")
}
