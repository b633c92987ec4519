package implicitstore

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

var running = State{Live: true, Running: true, Inherits: true}

// replica has the tasks of one replica. Files are given as "name=content", "name=@target" or "-name" to delete one.
type replica struct {
	*testing.T
	dir    string
	states map[string]State
}

func newReplica(t *testing.T) *replica { return &replica{t, t.TempDir(), make(map[string]State)} }

func (r *replica) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

// store reads the store anew, as after a restart of the daemon.
func (r *replica) store() *Store {
	s, err := Open(filepath.Join(r.dir, "store"), func(id string) State { return r.states[id] })
	r.must(err)
	return s
}

func (r *replica) mount(task string) Mount {
	source := filepath.Join(r.dir, task, "_data")
	return Mount{Task: task, Replica: "db.1", Target: "/data", Source: source, Created: time.Unix(2000, 0)}
}

func (r *replica) writeAt(task, files string, at time.Time) {
	for file := range strings.FieldsSeq(files) {
		name, content, _ := strings.Cut(strings.TrimPrefix(file, "-"), "=")
		path := filepath.Join(r.mount(task).Source, name)
		r.must(os.MkdirAll(filepath.Dir(path), 0o755))
		switch {
		case file[0] == '-':
			r.must(os.RemoveAll(path))
		case strings.HasPrefix(content, "@"):
			r.must(os.Symlink(content[1:], path))
		default:
			r.must(errors.Join(os.WriteFile(path, []byte(content), 0o644), os.Chtimes(path, at, at)))
		}
	}
}

func (r *replica) write(task, files string) { r.writeAt(task, files, time.Unix(3000, 0)) }

func (r *replica) create(task, shipped string) Mount {
	if r.writeAt(task, shipped, time.Unix(1000, 0)); shipped == "" {
		r.must(os.MkdirAll(r.mount(task).Source, 0o755))
	}
	return r.mount(task)
}

func (r *replica) start(task, shipped string) {
	r.must(r.store().TakeOver(r.Context(), r.create(task, shipped), false))
}

func (r *replica) expect(task, want string) {
	r.Helper()
	var files []string
	r.must(filepath.WalkDir(r.mount(task).Source, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		name, _ := filepath.Rel(r.mount(task).Source, path)
		content, _ := os.ReadFile(path)
		if target, err := os.Readlink(path); err == nil {
			content = []byte("@" + target)
		}
		files = append(files, name+"="+string(content))
		return nil
	}))
	if got := strings.Join(files, " "); got != want {
		r.Errorf("task %s has %q, want %q", task, got, want)
	}
}

func TestChangesOfTasksAreLaidOverTheNewImage(t *testing.T) {
	for name, tc := range map[string]struct{ shipped, written, next, want string }{
		"data":                {"", "d/rows=1 link=@/etc \xff=1", "", "d/rows=1 link=@/etc \xff=1"},
		"modules":             {"a/js=1 old/js=1", "cache=x", "a/js=2 new/js=2", "a/js=2 cache=x new/js=2"},
		"changed and deleted": {"a=1 b=1 c=1", "a=x -b", "a=2 b=2 c=2", "a=x c=2"},
		"dropped directory":   {"d/a=1", "d/b=x", "", "d/b=x"},
		"link for directory":  {"", "d/a=x", "d=@..", "d/a=x"},
		"database":            {"a=\x001 b=\x001 t=1", "a=\x00x", "a=\x002 b=\x002 c=\x002 t=2", "a=\x00x b=\x001 t=2"},
		"write-ahead log":     {"db=\x001", "db-wal=\x00x", "db=\x002", "db=\x001 db-wal=\x00x"},
		"bytecode":            {"a.pyc=\x001 so=\x001", "a.pyc=\x00x", "so=\x002", "a.pyc=\x00x so=\x002"},
		"config file":         {".=1", ".=1", ".=2", ".=2"},
		"written file":        {".=1", ".=x", ".=22", ".=x"},
		"PID file":            {"", "pids/server.pid=1 motor.pid=gain", "", "motor.pid=gain"},
		"former mount point":  {"emptied=1", "conf= emptied= flag=", "conf=2 emptied=2", "conf=2 emptied= flag="},
		"build cache":         {".cache/a=\x001 so=\x001", ".cache/a=\x00x", "so=\x002", ".cache/a=\x00x so=\x002"},
		"file for volume":     {"", "a=x", ".=2", ".=2"},
	} {
		t.Run(name, func(t *testing.T) {
			for _, state := range []State{{}, running} {
				r := newReplica(t)
				r.start("a", tc.shipped)
				r.write("a", tc.written)
				r.states["a"] = state
				r.start("b", tc.next)
				r.states["a"], r.states["b"] = State{}, running
				r.must(r.store().Collect())
				r.expect("b", tc.want)
				r.states["b"] = State{}
				r.start("c", tc.next)
				r.expect("c", tc.want)
			}
		})
	}
}

func TestPermissionsArePassedOn(t *testing.T) {
	r := newReplica(t)
	r.start("a", "shipped=1")
	r.write("a", "d/rows=1")
	names := []string{".", "shipped", "d", "d/rows"}
	for _, name := range names {
		r.must(os.Chmod(filepath.Join(r.mount("a").Source, name), 0o750))
	}
	r.start("b", "shipped=2")
	for _, name := range names {
		if info, err := os.Stat(filepath.Join(r.mount("b").Source, name)); err != nil || info.Mode().Perm() != 0o750 {
			t.Error(name, info, err)
		}
	}
}

func TestAFailedStartFirstAttemptLeavesTheOriginal(t *testing.T) {
	r := newReplica(t)
	r.start("a", "")
	r.write("a", "rows=1")
	r.states["a"] = running
	r.start("b", "")
	r.write("b", "rows=broken")
	r.write("a", "more=2")
	r.states["a"] = State{Live: true, Stopping: true}
	if err := r.store().TakeOver(t.Context(), r.create("c", ""), false); !errors.Is(err, ErrInUse) {
		t.Errorf("beside a task that is stopping: %v", err)
	}
	r.states["a"] = State{}
	r.start("c", "")
	r.expect("c", "more=2 rows=1")
	r.expect("b", "")
}

func TestAnInterruptedTakeOverLosesNothing(t *testing.T) {
	r := newReplica(t)
	r.start("a", "")
	r.write("a", "rows=1")
	r.must(r.store().recordShipped(t.Context(), r.create("b", "")))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := r.store().TakeOver(ctx, r.mount("b"), false); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	r.start("c", "")
	r.must(os.RemoveAll(r.mount("c").Source)) // pruned before its start
	r.start("d", "")
	r.expect("d", "rows=1")
}

func TestStaleDataDoesNotComeBack(t *testing.T) {
	for _, fresh := range []bool{false, true} {
		r := newReplica(t)
		r.start("a", "")
		r.write("a", "rows=1")
		r.start("b", "")
		if r.states["b"] = (State{Stale: !fresh}); !fresh {
			r.must(r.store().Collect())
			r.expect("b", "")
		}
		r.must(r.store().TakeOver(t.Context(), r.create("c", ""), fresh))
		for _, task := range []string{"a", "b", "c"} {
			r.expect(task, "")
		}
	}
}

func TestAnAdoptedVolumeLosesNoFile(t *testing.T) {
	r := newReplica(t)
	r.must(r.store().Adopt(r.create("a", "shipped=1 unpacked=1"), true))
	r.write("a", "rows=1")
	r.start("b", "rows=0 shipped=2")
	r.expect("b", "rows=1 shipped=2 unpacked=1")
}

// onEachCheck lets a test act while a merge is under way.
type onEachCheck struct {
	context.Context
	do func()
}

func (c onEachCheck) Err() error { c.do(); return nil }

func TestABusyDatabaseIsNotCopied(t *testing.T) {
	for file, refused := range map[string]bool{"db=\x00": true, "log=text": false} {
		r := newReplica(t)
		r.start("a", "")
		r.states["a"] = running
		ctx := onEachCheck{t.Context(), func() { file += "x"; r.write("a", file) }}
		if err := r.store().TakeOver(ctx, r.create("b", ""), false); (err != nil) != refused {
			t.Errorf("%q: %v", file, err)
		}
	}
}

func TestASocketIsNotPassedOn(t *testing.T) {
	r := newReplica(t)
	r.start("a", "")
	r.must(unix.Mknod(filepath.Join(r.mount("a").Source, "socket"), unix.S_IFSOCK|0o600, 0))
	r.start("b", "")
	r.expect("b", "")
}

func TestACopyStaysSparse(t *testing.T) {
	const size = 8 << 20
	r := newReplica(t)
	r.start("a", "")
	r.states["a"] = running
	f, err := os.Create(filepath.Join(r.mount("a").Source, "db"))
	r.must(err)
	_, err = f.WriteAt([]byte("row"), size/2)
	r.must(errors.Join(err, f.Truncate(size), f.Close()))
	r.start("b", "")
	path := filepath.Join(r.mount("b").Source, "db")
	var st unix.Stat_t
	got, err := os.ReadFile(path)
	r.must(errors.Join(err, unix.Stat(path, &st)))
	if len(got) != size || string(got[size/2:][:3]) != "row" || st.Blocks*512 > size/2 {
		t.Errorf("the copy has %d bytes in %d blocks, or lacks the row", len(got), st.Blocks)
	}
}

func TestADaemonWithoutAccessToVolumesStartsTasks(t *testing.T) {
	r := newReplica(t)
	s, m := r.store(), r.create("a", "")
	r.must(os.Chmod(filepath.Dir(m.Source), 0))
	result := make(chan error)
	go func() {
		runtime.LockOSThread()   // the thread ends with the goroutine
		_ = unix.Setfsuid(65534) // only root needs that
		result <- s.TakeOver(t.Context(), m, false)
	}()
	r.must(errors.Join(<-result, os.Chmod(filepath.Dir(m.Source), 0o700)))
}
