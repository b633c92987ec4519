package treecopy

import (
	"os"
	"os/exec"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/internal/testkit/need"
)

// imageDir returns a tmpfs for images. It may be busy at the end: a loop device closes its file some time after the
// last unmount, and a mount namespace that another test has made meanwhile has a copy of the mount.
func imageDir(t *testing.T) string {
	dir := t.TempDir()
	must(t, unix.Mount("tmpfs", dir, "tmpfs", 0, ""))
	t.Cleanup(func() { must(t, unix.Unmount(dir, unix.MNT_DETACH)) })
	return dir
}

// mountImage mounts an ext4 image that commits nothing by itself while a test runs.
func mountImage(t *testing.T, image string) string {
	dir := t.TempDir()
	if out, err := exec.Command("mount", "-o", "loop,commit=300", image, dir).CombinedOutput(); err != nil {
		t.Skipf("cannot mount an image: %v: %s", err, out)
	}
	t.Cleanup(func() { must(t, unix.Unmount(dir, unix.MNT_DETACH)) })
	return dir
}

// TestSuccessOutlastsAPowerCut copies the image of a mounted disk: the copy lacks all that was only in memory.
func TestSuccessOutlastsAPowerCut(t *testing.T) {
	need.Root(t, "mkfs.ext4", "mount")
	fast, images := tmpfs(t, ""), imageDir(t)
	shell(t, images, "truncate -s 32M disk; mkfs.ext4 -q -b 4096 -I 256 disk")
	disk, from := mountImage(t, images+"/disk"), subdir(t, fast)
	shell(t, disk, "mkdir copy import; sync -f .")
	check := func(dir string) {
		t.Helper()
		image := subdir(t, images) + "/disk"
		shell(t, images, "cp --sparse=always disk "+image)
		after := mountImage(t, image)
		wantEqual(t, from, after+dir)
		if _, err := os.Stat(after + "/journal"); err == nil {
			t.Error("the journal is back")
		}
	}
	s := begin(t, from, NewTarget(disk+"/copy", fast))
	for _, change := range []string{
		"mkdir d; echo 1 >d/a; echo 2 >b", "echo 3 >>d/a; rm b", "ln -s d link",
		"for i in $(seq 200); do echo $i >d/$i; done",
	} {
		shell(t, from, change)
		s.pass()
		check("/copy")
	}
	s = begin(t, from, NewJournaledTarget(disk+"/copy", fast, disk+"/journal"))
	shell(t, from, "echo 4 >>d/a; rm d/1")
	s.pass()
	must(t, s.target.Commit(t.Context()))
	check("/copy")
	must(t, unpack(t, disk+"/import", export(t, from), false))
	check("/import")
}
