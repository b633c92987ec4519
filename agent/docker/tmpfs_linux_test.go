package docker

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/internal/testkit/need"
)

func TestTheModeDecidesWhetherAFileRuns(t *testing.T) {
	need.Root(t)
	const safe = unix.MS_NOSUID | unix.MS_NODEV
	for _, name := range []string{"new", "upgraded"} {
		t.Run(name, func(t *testing.T) {
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			dir := t.TempDir()
			t.Cleanup(func() { check(unmount(dir)) })
			if name == "upgraded" {
				check(unix.Mount("miniswarm", dir, "tmpfs", safe|unix.MS_NOEXEC, "mode=0700"))
			}
			check(MountMemory(dir))
			script := filepath.Join(dir, "script")
			check(os.WriteFile(script, []byte("#!/bin/sh\n"), 0o555))
			check(exec.Command("/bin/sh", "-c", script).Run())
			var st unix.Statfs_t
			if check(unix.Statfs(dir, &st)); st.Flags&safe != safe {
				t.Errorf("the flags %#x lack nosuid or nodev", st.Flags)
			}
		})
	}
}

// In a user namespace, tmpfs refuses the option noswap, as it does everywhere before Linux 6.4.
func TestSecretsAreNotSwappedWithoutNoswap(t *testing.T) {
	need.Root(t)
	dir := os.Getenv("MOUNT_MEMORY_DIR")
	if dir == "" {
		root := []syscall.SysProcIDMap{{Size: 1}}
		cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), "MOUNT_MEMORY_DIR="+t.TempDir())
		cmd.SysProcAttr = &syscall.SysProcAttr{
			Cloneflags: unix.CLONE_NEWUSER | unix.CLONE_NEWNS, UidMappings: root, GidMappings: root,
		}
		if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "mounted") {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	if err := MountMemory(dir); err != nil {
		t.Fatal(err)
	}
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil || int64(st.Type) != unix.RAMFS_MAGIC {
		t.Fatalf("the file system has the type %#x: %v", st.Type, err)
	}
	if info, err := os.Stat(dir); err != nil || info.Mode().Perm() != 0o700 {
		t.Fatalf("others can enter the directory: %v, %v", info, err)
	}
	os.Stdout.WriteString("mounted\n")
}
