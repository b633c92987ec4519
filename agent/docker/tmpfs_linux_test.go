package docker

import (
	"os"
	"os/exec"
	"path/filepath"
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
