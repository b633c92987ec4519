package replicastore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/api/types/volume"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

func TestWhatTheNextTaskGets(t *testing.T) {
	for name, tc := range map[string]struct{ target, shipped, written, next, want, previous, warning string }{
		"data":        {"/data", "", "\xff/rows=1", "", "\xff/rows=1", "", ""},
		"unwritten":   {"/data", "so=\x001 old=1", "old=1", "so=\x002", "so=\x002", "", ""},
		"text":        {"/data", "a.conf=1", "db=\x00", "a.conf=2", "a.conf=2 db=\x00", "", ""},
		"conflict":    {"/data", "a=1 b=1", "a=x", "a=2 b=2", "a=x b=1", "", `changed "a"`},
		"copied code": {"/data", "v=1", "index.php=1", "v=2", "index.php=1 v=2", "", "code stays old"},
		"LevelDB": {
			"/data", "5.ldb=\x001 M2=\x00", "-M2 M7=\x00", "5.ldb=\x002 M2=\x00", "5.ldb=\x001 M7=\x00", "", "5.ldb",
		},
		"PID file":     {"/data", "", "pids/server.pid=1 motor.pid=gain", "", "motor.pid=gain", "", ""},
		"BIND":         {"/var/cache/bind", "", "zone=1", "", "zone=1", "", ""},
		"build":        {"/app/.next", "a.js=1", "page.html=1", "b.js=2", "b.js=2", "", ""},
		"same config":  {"/app.conf", "content=1", "content=x", "content=1", "content=x", "", ""},
		"new config":   {"/app.conf", "content=1", "content=x", "content=2", "content=2", "content=x", "-before-b"},
		"written file": {"/app.php", "content=1", "content=x", "content=2", "content=x", "", "NOT deployed"},
		"copied back":  {"/app.json", "content=1", "content=2", "content=2", "content=2", "", ""},
	} {
		for _, order := range []string{"stop-first", "start-first"} {
			t.Run(name+"/"+order, func(t *testing.T) {
				t.Parallel()
				n := newNode(t, tc.target)
				n.start("a", tc.shipped)
				n.write(n.data(), tc.written)
				if order == "stop-first" {
					n.end("a")
				}
				n.start("b", tc.next)
				got := strings.Join(n.store.Warnings("b"), "\n")
				if !strings.Contains(got, tc.warning) || (got == "") != (tc.warning == "") {
					t.Errorf("the warning is %q, want %q", got, tc.warning)
				}
				n.restart()
				n.end("a")
				n.expect(n.data(), tc.want)
				n.expect(n.previous("b"), tc.previous)
			})
		}
	}
}

func TestOnlyWrittenVolumesAreReportedAndKept(t *testing.T) {
	for files, isWritten := range map[string]bool{
		"": false, "a=1": false, "run/x.pid=7": false, "a=2": true, "-a": true, "d/b=": true,
	} {
		n := newNode(t, "/data")
		n.start("a", "a=1")
		data := n.data()
		n.must(unix.Mknod(filepath.Join(data, "socket"), unix.S_IFSOCK|0o600, 0))
		n.write(data, "mountpoint= "+files)
		n.must(os.Chmod(filepath.Join(data, "mountpoint"), 0o755))
		n.restart()
		n.settle()
		n.store.Check(t.Context(), "a")
		all, writtenTo := n.store.Paths("a")
		isHidden := IsHidden(volume.Volume{Name: n.name(), Mountpoint: data})
		if len(all) != 1 || (writtenTo != nil) != isWritten || isHidden == isWritten {
			t.Errorf("%q: paths %v, written %v, hidden %t", files, all, writtenTo, isHidden)
		}
		n.tasks = nil
		for _, n.isMoving = range []bool{true, false} {
			if n.settle(); exists(data) != (isWritten || n.isMoving) {
				t.Errorf("%q: exists %t while moving is %t", files, exists(data), n.isMoving)
			}
		}
	}
}

func TestAnUnnoticedWriteIsNotDeleted(t *testing.T) {
	for target, want := range map[string]string{"/data": "rows=1", "/var/cache/nginx": ""} {
		n := newNode(t, target)
		n.start("a", "")
		n.write(n.data(), "rows=1")
		n.must(n.store.Leave(t.Context()))
		n.expect(n.data(), want)
	}
}

func TestAnArrivedVolumeNeedsOnlyItsData(t *testing.T) {
	for files, isWritten := range map[string]bool{"": false, "rows=1": true} {
		from, to := newNode(t, "/data"), newNode(t, "/data")
		from.start("a", "a=1")
		from.write(from.data(), files)
		to.write(filepath.Dir(to.dirOf(from.name())), "")
		to.must(os.Rename(from.data(), to.dirOf(from.name())))
		if to.start("b", "a=1"); to.store.Check(t.Context(), "b") != isWritten {
			t.Errorf("%q: want written %t", files, isWritten)
		}
		to.end("b")
		to.start("c", "a=2")
		to.must(to.store.Leave(t.Context()))
		to.expect(to.data(), strings.TrimSpace("a=2 "+files))
	}
}

func TestStartFirstLosesNoWrite(t *testing.T) {
	for ended, want := range map[string][2]string{
		"a": {"rows=new", "rows=late"}, "b": {"rows=late", "rows=new"}, "a b": {"rows=new", "rows=late"},
	} {
		n := newNode(t, "/data")
		n.start("a", "")
		n.write(n.data(), "rows=1")
		n.start("b", "")
		n.write(n.beside(originalDir), "rows=late")
		n.write(n.data(), "rows=new")
		for id := range strings.FieldsSeq(ended) {
			n.set(id, swarm.TaskStateFailed)
		}
		n.restart()
		n.settle()
		n.expect(n.data(), want[0])
		n.expect(n.previous("b"), want[1])
	}
}

func TestAnInterruptedHandoverIsUndone(t *testing.T) {
	for missingRenames := range 3 {
		n := newNode(t, "/data")
		n.start("a", "")
		n.write(n.data(), "rows=1")
		n.must(n.ready("b", ""))
		n.write(n.beside(originalDir), "rows=late")
		undo := [][2]string{{dataDir, temporaryPrefix}, {originalDir, dataDir}}
		for _, names := range undo[:missingRenames] {
			n.must(os.Rename(n.beside(names[0]), n.beside(names[1])))
		}
		n.restart()
		n.settle()
		n.expect(n.data(), "rows=late")
		if left, _ := filepath.Glob(filepath.Join(n.dir, "volumes/*/*/rows")); len(left) != 1 {
			t.Errorf("the node has %q", left)
		}
	}
}

func (n *node) smallDisk() string {
	dir := n.t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size=1m"); err != nil {
		n.t.Skip("cannot mount a small disk:", err)
	}
	n.t.Cleanup(func() { n.must(unix.Unmount(dir, 0)) })
	return dir
}

func TestAFileIsAdoptedFromAnotherDisk(t *testing.T) {
	n := newNode(t, "/app.db")
	dir := filepath.Join(n.smallDisk(), "0")
	n.write(dir, "content=rows")
	n.createLegacy("a", "content=1", swarm.TaskStateFailed)
	n.containers[n.tasks[0].FullName()].Mounts[0].Source = filepath.Join(dir, "content")
	n.start("b", "content=1")
	n.expect(n.data(), "content=rows")
}

func TestACopyNeedsFreeSpace(t *testing.T) {
	n := newNode(t, "/data")
	n.dir = n.smallDisk()
	n.write(n.dir, "volumes/metadata.db=")
	n.start("a", "")
	n.write(n.data(), "rows="+strings.Repeat("x", 600<<10))
	err := n.ready("b", "")
	left, _ := filepath.Glob(n.beside("*/rows"))
	if !strings.Contains(fmt.Sprint(err), "free; use the update order stop-first") || len(left) != 1 {
		t.Errorf("the start gives %v, and leaves %q", err, left)
	}
}

// onEachCheck lets a test act while a copy is under way.
type onEachCheck struct {
	context.Context
	do func()
}

func (c onEachCheck) Err() error { c.do(); return nil }

func TestABusyDatabaseIsNotCopied(t *testing.T) {
	for line, isRefused := range map[string]bool{"\x00": true, "text": false} {
		n := newNode(t, "/data")
		n.start("a", "")
		f, err := os.Create(filepath.Join(n.data(), "file"))
		n.must(err)
		ctx := onEachCheck{t.Context(), func() { _, _ = f.WriteString(line) }}
		err = n.store.volume(n.name()).copyTree(ctx, n.data(), n.beside("copy"))
		if (err != nil) != isRefused || exists(n.beside("copy")) == isRefused {
			t.Errorf("%q: %v", line, err)
		}
		n.must(f.Close())
	}
}

func TestNoSecondWriter(t *testing.T) {
	for name, change := range map[string]func(*node){
		"stopping": func(n *node) { n.tasks[0].Stopping = true },
		"revived":  func(n *node) { n.tasks[0].State = swarm.TaskStateFailed },
		"leftover": func(n *node) { n.tasks = nil },
		"starting": func(n *node) { n.end("a"); n.must(n.ready("other", "")) },
		"stopped while an earlier daemon started it": func(n *node) {
			n.end("a")
			n.must(n.ready("other", ""))
			n.tasks[1].Stopping = true
			n.restart()
		},
	} {
		n := newNode(t, "/data")
		n.start("a", "")
		change(n)
		if err := n.ready("b", ""); !errors.Is(err, ErrInUse) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestOnlyALastingErrorMakesAContainerAbsent(t *testing.T) {
	for cause, isTemporary := range map[error]bool{
		engineclient.ErrUnavailable: true, context.DeadlineExceeded: true, errors.New("the container is damaged"): false,
	} {
		n := newNode(t, "/data")
		n.start("a", "")
		n.restart()
		n.inspectError = cause
		if err := n.store.sync(t.Context()); (err != nil) != isTemporary {
			t.Errorf("%v: the store reports %v", cause, err)
		}
		n.inspectError = nil
		n.settle()
		if isFound := len(n.store.mountsOfTask("a")) > 0; isFound != isTemporary {
			t.Errorf("%v: the running container is found afterwards: %t", cause, isFound)
		}
	}
}

func TestALinkIsNotMountedAsAFile(t *testing.T) {
	n := newNode(t, "/app.db")
	n.start("a", "content=1")
	n.end("a")
	n.write(n.data(), "-content content=@../../metadata.db")
	if err := n.ready("b", "content=1"); err == nil || !isRegular(n.beside(mountedFile)) {
		t.Errorf("the start gives %v", err)
	}
}

func TestAdoptedDataOutlivesItsContainer(t *testing.T) {
	for _, isReplaced := range []bool{false, true} {
		n := newNode(t, "/data")
		dir := n.createLegacy("a", "a=1", swarm.TaskStateRunning)
		n.write(dir, "rows=1")
		n.settle()
		n.expect(Directory(volume.Volume{Name: n.name(), Driver: "local", Mountpoint: n.data()}), "a=1 rows=1")
		n.must(n.DeleteVolume(t.Context(), n.name())) // as by a prune
		if isReplaced {
			n.start("b", "a=1")
		}
		n.must(n.store.Release(t.Context(), n.tasks[0].FullName()))
		n.must(n.Remove(t.Context(), n.tasks[0].FullName()))
		n.expect(n.data(), "a=1 rows=1")
	}
}

func TestOldRecordsChooseAmongStoppedContainers(t *testing.T) {
	const original, copied = `a/m.json={"Target":"/data"} `, `b/m.json={"Target":"/data","Generation":1,"CopyOf":"a"}`
	for records, want := range map[string]string{
		"": "rows=b", original + copied: "rows=a", "a/m.shipped= " + copied: "rows=b", "a/m.shipped= b/m.shipped=": "",
	} {
		n := newNode(t, "/data")
		for _, id := range []string{"a", "b"} {
			n.write(n.createLegacy(id, "", swarm.TaskStateFailed), "rows="+id)
		}
		n.write(n.store.cfg.LegacyDir, records)
		n.start("c", "")
		n.expect(n.data(), want)
	}
}

func TestADaemonWithoutAccessToVolumesStartsTasks(t *testing.T) {
	n := newNode(t, "/data")
	n.write(n.dir, "-volumes")
	n.start("a", "a=1")
	n.expect(n.dirOf(n.tasks[0].FullName()), "a=1")
}

func TestRollbackKeepsTheOverwrittenFile(t *testing.T) {
	n := newNode(t, "/app.conf")
	run := func(task, shipped, written string) {
		n.start(task, "content="+shipped)
		n.write(n.data(), "content="+written)
		n.end(task)
	}
	run("a", "1", "settings")
	run("b", "2", "defaults")
	run("c", "1", "later")
	n.expect(n.previous("b"), "content=settings")
	n.expect(n.previous("c"), "content=defaults")
}
