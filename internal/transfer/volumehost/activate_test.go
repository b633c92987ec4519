package volumehost

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
)

// newMove returns a world in which the move m of db to node b lacks only its activation.
func newMove(t *testing.T) *world {
	w := newWorld(t)
	must(t, errOf(w.Finish(t.Context(), aToB("m"), nil)))
	return w
}

// createDB gives the node a volume db with these files.
func (n *testNode) createDB(content files) {
	n.with(func() { n.create("db", nil) })
	n.set("db", content)
}

func (n *testNode) volumeNames() (names []string) {
	n.with(func() { names = slices.Sorted(maps.Keys(n.volumes)) })
	return names
}

func TestWhatAnActivationReplacesUnasked(t *testing.T) {
	for name, c := range map[string]struct {
		has                     files
		isDisposable, isRefused bool
	}{
		"an empty volume":          {nil, false, false},
		"only an image's files":    {second, true, false},
		"data":                     {second, false, true},
		"data with a staging name": {files{externalPrefix + "1/table": "2"}, false, true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newMove(t)
			w.b.createDB(c.has)
			w.b.disposable = func(context.Context, string) bool { return c.isDisposable }
			w.b.restart()
			if err := w.activate("m", false); c.isRefused {
				w.refused(err, volumecopy.HasData)
				w.expect(w.b.dir("db"), c.has)
			} else {
				must(t, err)
				w.expect(w.b.dir("db"), first)
			}
			if got := w.b.volumeNames(); len(got) != 1 {
				t.Errorf("the node has the volumes %q", got)
			}
		})
	}
}

// The container appears after the last check. This process stands for it, and its mount is a path of this process.
func TestAContainerStartsDuringTheExchange(t *testing.T) {
	for name, c := range map[string]struct{ hasOldDirectory, hasStopped, isRefused bool }{
		"with the old directory": {true, false, true},
		"with the new directory": {false, false, false},
		"it has stopped again":   {true, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newMove(t)
			w.b.createDB(nil)
			appear := func() {
				if isVacant(w.b.dir("db")) {
					return
				}
				late := w.b.start("late", "db")
				late.state.Pid, late.state.Running, late.mount.Destination = os.Getpid(), !c.hasStopped, w.b.dir("db")
				if c.hasOldDirectory {
					late.mount.Destination = w.b.place.dir(incoming)
				}
			}
			w.b.with(func() { w.b.onList = appear })
			if err := w.activate("m", false); c.isRefused {
				w.refused(err, volumecopy.InUse)
				w.expect(w.b.dir("db"), nil)
				w.expect(w.b.place.dir(incoming), first)
			} else {
				must(t, err)
				w.expect(w.b.dir("db"), first)
			}
		})
	}
}

func TestAnActivationSucceedsOnlyWhenTheOldDataIsSafe(t *testing.T) {
	const kept = "db-before-move-m"
	w := newMove(t)
	w.b.createDB(second)
	w.b.with(func() { w.b.create(kept, nil) })
	w.b.set(kept, files{"obstacle": ""})
	if err := w.activate("m", true); err == nil || volumecopy.CodeOf(err) != "" {
		t.Fatalf("got %v, want an error after which the leader asks again", err)
	}
	must(t, os.Remove(filepath.Join(w.b.dir(kept), "obstacle")))
	must(t, w.activate("m", true))
	w.expect(w.b.dir("db"), first)
	w.expect(w.b.dir(kept), second)
}

func TestAHalfRenewedStandbyCopyIsNotActivated(t *testing.T) {
	w := newWorld(t)
	must(t, errOf(w.Copy(t.Context(), aToB("c"), nil)))
	w.b.stop()
	journal := w.b.place.path(journalDir) // it is committed, but cannot be applied
	must(t, os.Mkdir(journal, 0o700))
	for _, name := range []string{"pass-000000001", "whole"} {
		must(t, os.WriteFile(filepath.Join(journal, name), []byte("damaged"), 0o600))
	}
	w.b.restart()
	err := w.Activate(t.Context(), "b", volumecopy.Activation{ID: "m", Volume: "db", FromCopy: true})
	if err == nil || len(w.b.volumeNames()) > 0 {
		t.Errorf("got %v, and the volumes %q", err, w.b.volumeNames())
	}
}

// The daemon dies before the exchange, and the node has an empty volume db afterwards.
func TestUndoingAnActivationDeletesOnlyItsOwnVolume(t *testing.T) {
	for name, c := range map[string]struct {
		isCreated bool
		meanwhile func(*testNode)
		stays     bool
	}{
		"its own":             {true, func(*testNode) {}, false},
		"it was there before": {false, func(*testNode) {}, true},
		"a container has it":  {true, func(n *testNode) { n.start("c", "db").stop() }, true},
		"somebody's NFS volume": {true, func(n *testNode) {
			v := n.volumes["db"]
			v.Options = map[string]string{"type": "nfs", "device": ":/x"}
			n.volumes["db"] = v
		}, true},
		"removed between two renames": {true, func(n *testNode) {
			must(n.t, os.Rename(n.dir("db"), n.place.path(asideDir)))
			delete(n.volumes, "db")
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newMove(t)
			w.b.stop()
			staged, err := inode(w.b.place.dir(incoming))
			must(t, err)
			must(t, w.b.place.write(activationFile, activation{ID: "m", Slot: incoming, Inode: staged, Created: c.isCreated}))
			w.b.createDB(nil)
			w.b.with(func() { c.meanwhile(w.b) })
			w.b.restart()
			activated, err := w.Discard(t.Context(), "b", "db", "m")
			if err != nil || activated || (len(w.b.volumeNames()) > 0) != c.stays {
				t.Errorf("activated %t, %v, and the volumes are %q", activated, err, w.b.volumeNames())
			}
		})
	}
}

// The daemon dies while it replaces the user's directory.
func TestUndoingAnActivationKeepsTheCopyAndTheUsersFiles(t *testing.T) {
	for name, want := range map[string]files{
		"the user has deleted them":  {},
		"the user has made new ones": {"app/f": "new", "app.kept/f": "old"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newDirectoryWorld(t)
			w.stage("1")
			staged, err := inode(w.b.place.dir(incoming))
			must(t, err)
			a := activation{ID: "1", Slot: incoming, Inode: staged, Directory: w.dir, Kept: w.dir + ".kept"}
			must(t, w.b.place.write(activationFile, a))
			w.bind("db", w.dir)
			parent := filepath.Dir(w.dir)
			must(t, os.MkdirAll(parent, 0o755))
			for file, text := range want {
				w.fill(filepath.Join(parent, filepath.Dir(file)), text)
			}
			w.b.restart()
			must(t, errOf(w.Discard(t.Context(), "b", "db", "another")))
			w.b.stop()
			w.expect(parent, want)
			if r, _ := w.b.place.record(incoming); !r.Whole {
				t.Error("the copy is lost")
			}
		})
	}
}

// A canceled move leaves its files at the user's path, without a volume.
func TestAMoveReplacesTheFilesOfACanceledOne(t *testing.T) {
	w := newDirectoryWorld(t)
	for _, id := range []string{"1", "2"} {
		w.stage(id)
		r := record{Copy: volumecopy.Copy{ID: id}, Host: usersPath("db", w.dir), Whole: true}
		must(t, w.b.place.write(incoming.file(), r))
		w.b.restart()
		must(t, w.activate(id, false))
		w.expect(w.dir, files{"f": id})
		w.b.with(func() { delete(w.b.volumes, "db") })
	}
}

// With that origin, it could overwrite the standby copy of a removed volume.
func TestAnImportDoesNotInheritTheOriginOfLooseFiles(t *testing.T) {
	w := newDirectoryWorld(t)
	w.fill(w.dir, "loose")
	loose, err := identity(w.dir)
	must(t, err)
	i := volumecopy.Import{ID: "i", Volume: "db", Host: createdAt(w.dir), Staged: func() error { return nil }}
	i.Replace = true
	must(t, errOf(w.Import(t.Context(), "b", i, w.archive("imported", ""))))
	info, err := w.InspectPath(t.Context(), "b", createdAt(w.dir), false)
	if err != nil || info.Origin == "" || info.Origin == loose {
		t.Errorf("the origin is %q, and that of the files was %q: %v", info.Origin, loose, err)
	}
}

func TestADirectorysVolumeNeedsDurableOptions(t *testing.T) {
	w := newDirectoryWorld(t)
	w.bind("db", w.dir)
	must(t, os.Symlink(os.DevNull, filepath.Join(w.b.dir("db"), "../opts.json"))) // it cannot be synchronized
	if err := w.arrive("1", false); err == nil {
		t.Error("the activation has succeeded")
	}
}

// ZFS before 2.2 returns EINVAL, and an old kernel ENOSYS.
func TestExchangeWithoutSupportOfTheFileSystem(t *testing.T) {
	for _, errno := range []unix.Errno{unix.EINVAL, unix.ENOSYS} {
		t.Run(unix.ErrnoName(errno), func(t *testing.T) {
			w := newDirectoryWorld(t)
			p := place(w.root)
			w.fill(p.dir(incoming), "new")
			w.fill(w.dir, "old")
			refuseRenameFlags(t, errno)
			must(t, p.exchange(p.dir(incoming), w.dir))
			w.expect(w.root, files{"srv/app/f": "new", "incoming/f": "old"})
		})
	}
}

// refuseRenameFlags makes renameat2 fail for the rest of the calling goroutine, whose thread ends with it.
func refuseRenameFlags(t *testing.T, errno unix.Errno) {
	runtime.LockOSThread()
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the system call
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_RENAMEAT2, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(errno)},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	must(t, unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0))
	_, _, failed := unix.Syscall(unix.SYS_PRCTL, unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER,
		uintptr(unsafe.Pointer(&program)))
	if failed != 0 {
		t.Skip("the kernel has no seccomp filters:", failed)
	}
}
