package volumereport

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
)

func TestUnnamedVolumesWithData(t *testing.T) {
	created := time.Now().Add(-time.Minute)
	point := func(name, target string, written time.Time) container.MountPoint {
		file := filepath.Join(t.TempDir(), "file")
		must(t, os.WriteFile(file, []byte("x"), 0o644), os.Chtimes(file, written, written))
		return container.MountPoint{Type: mount.TypeVolume, Name: name, Source: filepath.Dir(file), Destination: target}
	}
	random := strings.Repeat("a", 64)
	task := container.Summary{
		Labels: map[string]string{taskLabel: "t"}, State: container.StateRunning, Created: created.Unix(),
		Mounts: []container.MountPoint{
			point(random, "/data", time.Now()), point("db", "/named", time.Now()),
			point(random, "/of-the-image", created.Add(-time.Hour)),
		},
	}
	ended, plain := task, task
	ended.State, plain.Labels = container.StateExited, nil
	tracker := NewTracker(&fakeEngine{containers: []container.Summary{task, ended, plain}}, func() {})
	a, err := tracker.answer(t.Context(), Question{Unnamed: true})
	if err != nil || !slices.Equal(a.Unnamed, []Unnamed{{"t", "/data"}}) {
		t.Errorf("got %v, %v", a.Unnamed, err)
	}
}
