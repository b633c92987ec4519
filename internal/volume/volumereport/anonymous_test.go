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

	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

func TestAnonymousVolumesWithData(t *testing.T) {
	wait.WithStoppedClock(t, func(t *testing.T) {
		created := time.Now().Add(-time.Minute)
		engine := &fakeEngine{}
		point := func(name, target string, written time.Time) container.MountPoint {
			file := filepath.Join(t.TempDir(), "file")
			must(t, os.WriteFile(file, []byte("x"), 0o644), os.Chtimes(file, written, written))
			engine.volumes = append(engine.volumes, local(name, filepath.Dir(file)))
			return container.MountPoint{Type: mount.TypeVolume, Name: name, Destination: target}
		}
		task := container.Summary{
			Labels: map[string]string{taskLabel: "t"}, State: container.StateRunning, Created: created.Unix(),
			Mounts: []container.MountPoint{
				point(strings.Repeat("a", 64), "/data", time.Now()), point("db", "/named", time.Now()),
				point(strings.Repeat("b", 64), "/of-the-image", created.Add(-time.Hour)),
			},
		}
		ended, plain := task, task
		ended.State, plain.Labels = container.StateExited, nil
		engine.containers = []container.Summary{task, ended, plain}
		a, err := NewTracker(engine, func() {}).respond(t.Context(), Query{Unnamed: true})
		if err != nil || !slices.Equal(a.Unnamed, []Unnamed{{"t", "/data"}}) {
			t.Errorf("got %v, %v", a.Unnamed, err)
		}
	})
}
