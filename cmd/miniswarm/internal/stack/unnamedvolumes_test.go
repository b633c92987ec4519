package stack

import (
	"slices"
	"testing"

	"github.com/docker/docker/api/types/mount"
)

func TestUnnamedPaths(t *testing.T) {
	mounts := []mount.Mount{
		{Type: mount.TypeVolume, Source: "db", Target: "/var/lib/db/"},
		{Type: mount.TypeVolume, Source: "below", Target: "/pg/data"},
		{Type: mount.TypeBind, Source: "/srv", Target: "/app"},
		{Type: mount.TypeTmpfs, Target: "/cache"},
		{Type: mount.TypeVolume, Target: "/anonymous"},
		{Type: mount.TypeVolume, Target: "/app/node_modules"},
	}
	got := unnamedPaths(mounts, []string{"/var/lib/db", "/pg/", "/app/uploads", "cache", "/anonymous"})
	if want := []string{"/anonymous", "/app/node_modules", "/app/uploads", "/pg"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	got = slices.DeleteFunc(got, func(target string) bool { return !hidesProjectFiles(mounts, target) })
	if !slices.Equal(got, []string{"/app/node_modules"}) {
		t.Errorf("%v are named only once", got)
	}
}
