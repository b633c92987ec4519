package raftstore

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/miniswarm/miniswarm/internal/testkit/need"
)

// mount mounts a file system for the length of a test. It uses mount(8), which also attaches images of ext4.
func mount(t *testing.T, args ...string) string {
	t.Helper()
	need.Root(t, "mount", "mkfs.ext4")
	dir := t.TempDir()
	if out, err := exec.Command("mount", append(args, dir)...).CombinedOutput(); err != nil {
		t.Fatalf("mount: %v: %s", err, out)
	}
	t.Cleanup(func() {
		if out, err := exec.Command("umount", "-l", dir).CombinedOutput(); err != nil {
			t.Errorf("umount: %v: %s", err, out)
		}
	})
	return dir
}

// fillUp uses all free space of a directory's file system. free releases the space.
func fillUp(t *testing.T, dir string) (free func()) {
	t.Helper()
	path := filepath.Join(dir, "filler")
	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for block := make([]byte, 64<<10); len(block) > 0; block = block[:len(block)/2] {
		for err == nil {
			_, err = f.Write(block)
		}
		if !isFull(err) {
			t.Fatal(err)
		}
		err = nil
	}
	return func() {
		if err := os.Remove(path); err != nil {
			t.Error(err)
		}
	}
}

func isFull(err error) bool {
	return err != nil && strings.Contains(err.Error(), syscall.ENOSPC.Error())
}

// putUntilRefused writes until a write fails. It returns the number of acknowledged writes.
func (m *member) putUntilRefused(t *testing.T) (acked int, err error) {
	t.Helper()
	for i := range 10_000 {
		if err := m.put(fmt.Sprintf("more%d", i)); err != nil {
			return i, err
		}
	}
	t.Fatal("10,000 writes were acknowledged on a full disk")
	return 0, nil
}

// A full disk stops the store, and the error names the directory. With free space the store opens again and has all
// acknowledged writes (F5).
func TestAFullDiskStopsTheStore(t *testing.T) {
	dir := mount(t, "-t", "tmpfs", "-o", "size=4m", "tmpfs")
	g := newGroup(t, 1, nil)
	cfg := g.config("n1", filepath.Join(dir, "store"))
	cfg.Bootstrap = true
	m := g.start(cfg)
	g.leader()
	m.mustPut("first")
	fillUp(t, dir)
	acked, refused := m.putUntilRefused(t)
	if err := m.waitEnded(); !isFull(err) || !strings.Contains(err.Error(), cfg.Dir) {
		t.Errorf("the store ended with %v, want an error that names the full disk", err)
	}
	t.Logf("%d writes were acknowledged, then: %v", acked, refused)
	if s, err := Open(cfg); err == nil {
		_ = s.Close() // there may be enough space to open it
	}
	free := fillUp(t, dir) // the store may have freed a segment when it ended
	if err := CheckDiskSpace(cfg.Dir); !isFull(err) {
		t.Errorf("CheckDiskSpace on a full disk: %v", err)
	}
	free()
	if err := CheckDiskSpace(cfg.Dir); err != nil {
		t.Errorf("CheckDiskSpace on a disk with free space: %v", err)
	}
	cfg.Bootstrap, cfg.Transport = false, g.transport("n1")
	m = g.start(cfg)
	g.leader()
	for _, id := range append([]string{"first"}, upTo(acked)...) {
		if m.Snapshot().Config(id) == nil {
			t.Fatalf("the acknowledged write %s is lost", id)
		}
	}
	m.mustPut("after")
}

func upTo(n int) (ids []string) {
	for i := range n {
		ids = append(ids, fmt.Sprintf("more%d", i))
	}
	return ids
}

// A failed fsync stops the store without a retry, because the content of the disk is unknown then (F6). The disk is an
// image that seems to have more space than the file system below it.
func TestAFailedSyncStopsTheStore(t *testing.T) {
	under := mount(t, "-t", "tmpfs", "-o", "size=24m", "tmpfs")
	image := filepath.Join(under, "image")
	f, err := os.Create(image)
	if err != nil {
		t.Fatal(err)
	}
	if err := f.Truncate(64 << 20); err != nil {
		t.Fatal(err)
	}
	f.Close()
	if out, err := exec.Command("mkfs.ext4", "-q", "-F", "-E", "lazy_itable_init=0,lazy_journal_init=0,nodiscard",
		"-J", "size=4", image).CombinedOutput(); err != nil {
		t.Fatalf("mkfs: %v: %s", err, out)
	}
	dir := mount(t, "-o", "loop", image)
	g := newGroup(t, 1, nil)
	cfg := g.config("n1", filepath.Join(dir, "store"))
	cfg.Bootstrap = true
	m := g.start(cfg)
	g.leader()
	m.mustPut("first")
	free := fillUp(t, under)
	acked, refused := m.putUntilRefused(t)
	err = m.waitEnded()
	t.Logf("%d writes were acknowledged, then: %v; the store: %v", acked, refused, err)
	// The kernel reports a write that the full image has lost as EIO, and at times as ENOSPC; fsync(2) has both.
	if err == nil || !strings.Contains(err.Error(), cfg.Dir) ||
		!strings.Contains(err.Error(), syscall.EIO.Error()) && !isFull(err) {
		t.Errorf("the store ended with %v, want the disk's error and the directory", err)
	}
	if m.Snapshot().Config(fmt.Sprintf("more%d", acked)) != nil {
		t.Error("a write that was not stored is visible")
	}
	free()
}
