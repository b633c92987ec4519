package lab

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// Only file systems that the test has mounted are named, so a broken safety check does no harm.
func TestOnlyTheLabsDiskIsShutDown(t *testing.T) {
	if os.Getenv(TestVariable) != "1" {
		t.Skipf("set %s=1 to run tests that mount file systems", TestVariable)
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	tool := func(name string, args ...string) {
		t.Helper()
		_, err := run(t.Context(), "", name, args...)
		must(err)
	}
	// The mounts are this thread's and its children's. The thread ends with the test.
	runtime.LockOSThread()
	must(unix.Unshare(unix.CLONE_NEWNS))
	must(unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""))
	root := t.TempDir()
	at := func(name string) string { return filepath.Join(root, name) }
	mount := func(name string, args ...string) {
		must(os.Mkdir(at(name), 0o700))
		tool("mount", append(args, at(name))...)
		t.Cleanup(func() { must(unix.Unmount(at(name), unix.MNT_DETACH)) })
	}
	for _, name := range []string{"own", "other"} {
		tool("mkfs.ext4", "-q", at(name+".img"), "16M")
		mount(name, "-o", "loop", at(name+".img"))
	}
	mount("memory", "-t", "tmpfs", "tmpfs")
	must(os.Symlink(at("other.img"), at("link.img")))
	write := func(dir string) error { return os.WriteFile(at(dir+"/file"), []byte("x"), 0o600) }

	for _, c := range []struct{ dir, image, want string }{
		{"memory", "own.img", "is not a loop device"},
		{"other", "own.img", "has another file"},
		{"other", "link.img", "has another file"},
		{"other", "missing.img", "no such file"},
	} {
		if err := shutDownDisk(at(c.dir), at(c.image)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s as %s: got %v, want %q", c.dir, c.image, err, c.want)
		}
		must(write(c.dir))
	}
	must(shutDownDisk(at("own"), at("own.img")))
	if write("own") == nil {
		t.Error("a disk that was shut down takes a write")
	}
	must(write("other"))
}
