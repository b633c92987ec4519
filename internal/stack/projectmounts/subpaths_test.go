package projectmounts

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/docker/docker/api/types/mount"
)

func subpathOf(volume, subpath string) mount.Mount {
	return mount.Mount{Type: mount.TypeVolume, Source: volume, VolumeOptions: &mount.VolumeOptions{Subpath: subpath}}
}

func TestSubpathsAreCreated(t *testing.T) {
	n, m := newNode(t), subpathOf("v", "first")
	m.VolumeOptions.Labels = map[string]string{"stack": "shop"}
	data := filepath.Join(n.volumes, "v", "_data")
	_, err := n.provide("t", m)
	_, statErr := os.Stat(filepath.Join(data, "first"))
	if n.must(err, statErr); n.labels["v"]["stack"] != "shop" {
		t.Errorf("the volume has the labels %v", n.labels["v"])
	}

	const shared = fs.ModeDir | fs.ModeSetgid | 0o775
	owner := os.Getuid()
	if owner == 0 {
		owner = 1000
	}
	n.must(os.Chown(data, owner, -1), os.Chmod(data, shared), os.Chmod(filepath.Join(data, "first"), 0o700))
	_, err = n.provide("t", subpathOf("v", "first/a/b"))
	n.must(err)
	for dir, isNew := range map[string]bool{"first": false, "first/a": true, "first/a/b": true} {
		info, err := os.Stat(filepath.Join(data, dir))
		n.must(err)
		uid := int(info.Sys().(*syscall.Stat_t).Uid)
		if isLikeVolume := info.Mode() == shared && uid == owner; isLikeVolume != isNew {
			t.Errorf("%s has mode %s and owner %d", dir, info.Mode(), uid)
		}
	}
}

func TestSubpathsStayInTheVolume(t *testing.T) {
	n, outside := newNode(t), t.TempDir()
	v, err := n.CreateVolume(t.Context(), "v", nil)
	n.must(err)
	relative, err := filepath.Rel(v.Mountpoint, outside)
	n.must(err, os.Symlink(outside, filepath.Join(v.Mountpoint, "absolute")),
		os.Symlink(relative, filepath.Join(v.Mountpoint, "relative")),
		os.Symlink(relative+"/new", filepath.Join(v.Mountpoint, "dangling")))
	for _, subpath := range []string{"absolute/new", "relative/new", "dangling", relative + "/new", outside + "/new"} {
		_, _ = n.provide("t", subpathOf("v", subpath))
		if empty, err := IsEmpty(outside); !empty {
			t.Fatalf("%s is created outside the volume: %v", subpath, err)
		}
	}
}

func TestSubpathsThatAreLeftToTheEngine(t *testing.T) {
	readOnly, plugin, nfs := subpathOf("v", "a"), subpathOf("v", "a"), subpathOf("v", "a")
	readOnly.ReadOnly = true
	plugin.VolumeOptions.DriverConfig = &mount.Driver{Name: "plugin"}
	nfs.VolumeOptions.DriverConfig = &mount.Driver{Options: map[string]string{"type": "nfs"}}
	for name, mounts := range map[string][]mount.Mount{
		"read-only": {readOnly}, "driver": {plugin}, "options": {nfs}, "anonymous": {subpathOf("", "a")},
		"filled from the image": {subpathOf("v", "a"), {Type: mount.TypeVolume, Source: "v"}},
	} {
		n := newNode(t)
		if n.must(n.Provide(t.Context(), "t", mounts, nil)); len(n.labels) > 0 {
			t.Errorf("%s: a volume is created", name)
		}
	}
}
