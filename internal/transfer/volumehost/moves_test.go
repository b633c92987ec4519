package volumehost

import (
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/internal/testkit/wait"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
)

func noise(size int) string {
	b := make([]byte, size)
	rand.Read(b)
	return string(b)
}

func (w *world) activate(id string, replace bool) error {
	return w.Activate(w.Context(), "b", volumecopy.Activation{ID: id, Volume: "db", Replace: replace})
}

func TestMove(t *testing.T) {
	w := newWorld(t)
	ctx, db := t.Context(), w.a.run("db.1")
	var last volumecopy.Progress
	must(t, errOf(w.Precopy(ctx, aToB("m"), func(p volumecopy.Progress) { last = p })))
	if last.Done != 6 || last.Total != 6 || w.info("b").Exists {
		t.Errorf("progress %+v, target %+v", last, w.info("b"))
	}
	w.refused(w.activate("m", false), volumecopy.NotWhole)
	_, err := w.Finish(ctx, aToB("m"), nil)
	if r, _ := errors.AsType[*volumecopy.Refusal](err); r == nil || r.Code != volumecopy.InUse || r.Node != "a" {
		t.Fatalf("with a writer: %#v", err)
	}
	w.a.set("db", second)
	w.a.with(db.stop)
	must(t, errOf(w.Finish(ctx, aToB("m"), nil)))
	w.b.restart()
	w.refused(w.activate("other", false), volumecopy.NotWhole)
	must(t, w.activate("m", false))
	w.expect(w.b.dir("db"), second)
	w.expect(w.a.dir("db"), second)
	if got := w.info("b").Labels["stack"]; got != "shop" {
		t.Errorf("the label is %q", got)
	}
	if got := w.b.volumeNames(); len(got) != 1 {
		t.Errorf("the target has the volumes %q", got)
	}

	// A new leader repeats the step, when the replica has written already.
	w.b.run("db.2")
	w.b.set("db", first)
	w.b.restart()
	must(t, w.activate("m", true))
	if activated, err := w.Discard(ctx, "b", "db", "m"); !activated || err != nil {
		t.Errorf("activated %v, %v", activated, err)
	}
	w.expect(w.b.dir("db"), first)
}

func TestActivationKeepsData(t *testing.T) {
	w := newWorld(t)
	must(t, errOf(w.Finish(t.Context(), aToB("m"), nil)))
	// A container is created between the first check and the exchange, and the engine fills the volume.
	w.b.with(func() { w.b.onCreate = func() { w.b.set("db", second) } })
	w.refused(w.activate("m", false), volumecopy.HasData)
	w.b.with(func() { w.b.onCreate = nil })
	w.refused(w.activate("m", false), volumecopy.HasData)
	old := w.b.run("old")
	w.refused(w.activate("m", true), volumecopy.InUse)
	w.expect(w.b.dir("db"), second)

	// Neither an empty volume nor a stopped container is an obstacle.
	w.b.with(old.stop)
	w.b.set("db", nil)
	must(t, w.activate("m", false))
	w.expect(w.b.dir("db"), first)
}

func TestMoveBackReusesTheOutdatedVolume(t *testing.T) {
	w := newWorld(t)
	big := noise(2 << 20)
	outdated, current := files{"big": big, "table": "1"}, files{"big": big, "table": "2"}
	w.b.with(func() { w.b.create("db", nil) })
	w.b.set("db", outdated)
	w.a.set("db", current)
	r, err := w.Precopy(t.Context(), aToB("m"), nil)
	if err != nil || r.Sent > 100_000 {
		t.Fatalf("sent %d: %v", r.Sent, err)
	}
	must(t, errOf(w.Finish(t.Context(), aToB("m"), nil)))
	w.expect(w.b.dir("db"), outdated)
	must(t, w.activate("m", true))
	w.expect(w.b.dir("db"), current)
	wait.For(t, "the old data is deleted", func() bool { return !w.b.place.has(string(incoming)) })
}

// The daemon dies in an activation of the standby copy, before or after the exchange.
func TestActivationAfterACrash(t *testing.T) {
	for _, step := range []string{"created", "aside", "exchanged"} {
		t.Run(step, func(t *testing.T) {
			w := newWorld(t)
			must(t, errOf(w.Copy(t.Context(), aToB("c"), nil)))
			w.b.stop()
			p := w.b.place
			ino, _ := inode(p.dir(standby))
			must(t, p.write(activationFile, activation{ID: "m", Slot: standby, Inode: ino, Created: true}))
			w.b.with(func() { w.b.create("db", nil) })
			switch step {
			case "aside":
				must(t, os.Rename(w.b.dir("db"), p.path(asideDir)))
			case "exchanged":
				must(t, p.exchange(p.dir(standby), w.b.dir("db")))
			}
			w.b.restart()
			activated, err := w.Discard(t.Context(), "b", "db", "m")
			must(t, err)
			info, want := w.info("b"), step == "exchanged"
			if activated != want || info.Exists != want || (info.Copy == nil) != want {
				t.Fatalf("activated %v: %+v", activated, info)
			}
			w.expect(map[bool]string{true: w.b.dir("db"), false: p.dir(standby)}[want], first)
		})
	}
}

// cutConn breaks after a number of bytes that the leader has sent.
type cutConn struct {
	net.Conn
	left atomic.Int64
}

func (c *cutConn) Write(p []byte) (int, error) {
	if c.left.Add(-int64(len(p))) < 0 {
		c.Close()
	}
	return c.Conn.Write(p)
}

func TestAStandbyCopyIsAlwaysComplete(t *testing.T) {
	w := newWorld(t)
	must(t, errOf(w.Copy(t.Context(), aToB("first"), nil)))
	next := files{"table": noise(200_000)}
	w.a.set("db", next)
	cuts := 0
	for limit := int64(100); ; limit += limit/2 + 100 {
		w.wrap = func(node string, conn net.Conn) net.Conn {
			if node == "a" {
				return conn
			}
			cut := &cutConn{Conn: conn}
			cut.left.Store(limit)
			return cut
		}
		_, err := w.Copy(t.Context(), aToB(fmt.Sprint(limit)), nil)
		if w.wrap = nil; err == nil {
			break
		}
		if cuts++; volumecopy.CodeOf(err) != "" {
			t.Fatalf("a broken connection is a refusal: %v", err)
		}
		w.a.restart()
		w.b.restart()
		wait.For(t, "the journal is gone", func() bool { return !w.b.place.has(journalDir) })
		w.expect(w.b.place.dir(standby), first)
	}
	if info := w.info("b"); cuts < 10 || info.Exists || info.Copy.Bytes != 200_000 {
		t.Errorf("%d cuts: %+v", cuts, info)
	}
	must(t, w.Activate(t.Context(), "b", volumecopy.Activation{ID: "m", Volume: "db", FromCopy: true}))
	w.expect(w.b.dir("db"), next)
	if c := w.info("b").Copy; c != nil {
		t.Errorf("the copy is not used up: %+v", c)
	}
}

func TestAFullDisk(t *testing.T) {
	w := newWorld(t)
	volumes := filepath.Join(w.b.root, "volumes")
	if err := unix.Mount("tmpfs", volumes, "tmpfs", 0, "size=20m"); err != nil {
		t.Skip("cannot mount a small disk:", err)
	}
	t.Cleanup(func() { _ = unix.Unmount(volumes, unix.MNT_DETACH) })
	p := place(filepath.Join(volumes, "."+homeName, "db"))
	must(t, errOf(w.Copy(t.Context(), aToB("c"), nil)))
	w.a.set("db", files{"table": noise(21 << 20)})
	w.refused(errOf(w.Precopy(t.Context(), aToB("m1"), nil)), volumecopy.NoSpace)
	w.refused(errOf(w.Copy(t.Context(), aToB("c2"), nil)), volumecopy.NoSpace)
	_, err := w.Finish(t.Context(), aToB("m2"), nil) // it does not measure first
	if r, _ := errors.AsType[*volumecopy.Refusal](err); r == nil || r.Code != volumecopy.NoSpace || r.Node != "b" {
		t.Fatalf("%#v", err)
	}
	if p.has(string(incoming)) {
		t.Error("the disk stays full")
	}
	must(t, w.Activate(t.Context(), "b", volumecopy.Activation{ID: "m3", Volume: "db", FromCopy: true}))
	w.expect(w.b.dir("db"), first)
}

// Deleting the volume's files would go on in the other file system.
func TestAMountInAVolumeIsKept(t *testing.T) {
	w := newWorld(t)
	must(t, errOf(w.Finish(t.Context(), aToB("m"), nil)))
	w.b.with(func() { w.b.create("db", nil) })
	share, at := t.TempDir(), filepath.Join(w.b.dir("db"), "my media")
	must(t, errors.Join(os.WriteFile(share+"/photo", []byte("1"), 0o600), os.Mkdir(at, 0o700)))
	if err := unix.Mount(share, at, "", unix.MS_BIND, ""); err != nil {
		t.Skip("mounts need root:", err)
	}
	mounted, err := os.Open(at)
	must(t, err)
	t.Cleanup(func() { // wherever it is by then
		_ = unix.Unmount(fmt.Sprint("/proc/self/fd/", mounted.Fd()), unix.MNT_DETACH)
		mounted.Close()
	})
	w.refused(w.activate("m", true), volumecopy.Unsupported)
	w.refused(errOf(w.Precopy(t.Context(), aToB("m2"), nil)), volumecopy.Unsupported)
	w.refused(w.Remove(t.Context(), "b", "db"), volumecopy.Unsupported)
	w.expect(share, files{"photo": "1"})
}

func TestLeftoversGo(t *testing.T) {
	w := newWorld(t)
	ctx, staged := t.Context(), func() bool { return w.b.place.has(string(incoming)) }
	must(t, errOf(w.Finish(ctx, aToB("m1"), nil)))
	if activated, err := w.Discard(ctx, "b", "db", "m1"); activated || err != nil || staged() {
		t.Fatalf("activated %v, staged %v: %v", activated, staged(), err)
	}
	w.refused(errOf(w.Finish(ctx, aToB("m1"), nil)), volumecopy.Discarded)

	must(t, errOf(w.Finish(ctx, aToB("m2"), nil)))
	longAgo := time.Now().Add(-2 * unfinishedLife)
	must(t, os.Chtimes(w.b.place.path(incoming.file()), longAgo, longAgo))
	w.b.stop()
	must(t, os.Mkdir(w.b.place.path(exportPrefix+"1"), 0o700))
	w.b.restart()
	wait.For(t, "the export's copy is gone", func() bool { return !w.b.place.has(exportPrefix + "1") })
	if !staged() {
		t.Fatal("a whole copy that the cluster needs is gone")
	}

	must(t, errOf(w.Precopy(ctx, aToB("m3"), nil)))
	must(t, os.Chtimes(w.b.place.path(incoming.file()), longAgo, longAgo))
	w.b.restart()
	wait.For(t, "the place is gone", func() bool { return !w.b.place.has("") })
}

func TestRemove(t *testing.T) {
	w := newWorld(t)
	task, plain := w.a.run("db.1"), w.a.run("mine")
	w.a.with(func() { plain.task = ""; plain.stop() })
	w.refused(w.Remove(t.Context(), "a", "db"), volumecopy.InUse)
	w.a.with(task.stop)
	w.refused(w.Remove(t.Context(), "a", "db"), volumecopy.InUse)
	if users := w.info("a").Users; len(users) != 2 {
		t.Fatalf("a refusal has removed containers: %+v", users)
	}
	w.a.with(func() { delete(w.a.containers, "mine") })
	must(t, w.Remove(t.Context(), "a", "db"))
	must(t, w.Remove(t.Context(), "a", "db"))
	if info := w.info("a"); info.Exists || len(info.Users) > 0 {
		t.Errorf("%+v", info)
	}
}

func TestWhatCannotBeCopied(t *testing.T) {
	options := func(e *fakeEngine, driver string, options map[string]string) {
		v := e.create("db", nil)
		v.Driver, v.Options = driver, options
		e.volumes["db"] = v
	}
	for name, change := range map[string]func(*fakeEngine){
		"nfs":      func(e *fakeEngine) { options(e, "local", map[string]string{"type": "nfs", "device": ":/x"}) },
		"quota":    func(e *fakeEngine) { options(e, "local", map[string]string{"size": "1G"}) },
		"plugin":   func(e *fakeEngine) { options(e, "rexray", nil) },
		"rootless": func(e *fakeEngine) { e.info.SecurityOptions = []string{"name=rootless"} },
		"remote":   func(e *fakeEngine) { e.info.ID = "another" },
		"remap": func(e *fakeEngine) {
			e.info.SecurityOptions, e.info.DockerRootDir = []string{"name=userns"}, filepath.Join(e.root, "1000.1000")
			_ = os.Symlink(e.root, e.info.DockerRootDir)
		},
	} {
		for _, node := range []string{"a", "b"} {
			t.Run(name+node, func(t *testing.T) {
				w := newWorld(t)
				e := map[string]*testNode{"a": w.a, "b": w.b}[node].fakeEngine
				e.with(func() { change(e) })
				w.refused(volumecopy.Compatible(w.info("a"), w.info("b")), volumecopy.Unsupported)
				w.refused(errOf(w.Precopy(t.Context(), aToB("m"), nil)), volumecopy.Unsupported)
			})
		}
	}
	w := newWorld(t)
	w.refused(errOf(w.Inspect(t.Context(), "a", "../db")), volumecopy.NoVolume)
	w.refused(errOf(w.Copy(t.Context(), volumecopy.Transfer{ID: "c", Volume: "db", From: "b", To: "a"}, nil)),
		volumecopy.NoVolume)

}
