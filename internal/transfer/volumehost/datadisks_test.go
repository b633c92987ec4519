package volumehost

import (
	"errors"
	"log/slog"
	"os"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
)

func TestNoForcedUpdateGivesUpADisk(t *testing.T) {
	w := newDirectoryWorld(t)
	w.link()
	h := New(openEngine(t, w.b.address), w.b.stateDir, slog.New(slog.DiscardHandler))
	must(t, os.MkdirAll(h.disks.dir, 0o700))
	must(t, os.WriteFile(h.disks.file(w.root+"/disk"), nil, 0o600))
	check := func(service string, forced uint64) error {
		task := &cluster.Task{HostData: []cluster.HostData{{Path: w.dir}}}
		task.ServiceID, task.Spec.ForceUpdate = service, forced
		task.Spec.ContainerSpec = &swarm.ContainerSpec{Mounts: []mount.Mount{{Type: mount.TypeBind, Source: w.dir}}}
		return h.CheckDisks(task)
	}
	for i, err := range []error{check("db", 3), check("db", 4), check("web", 4)} {
		if !errors.Is(err, ErrNotMounted) {
			t.Errorf("task %d does not wait: %v", i, err)
		}
	}
	w.refused(w.forceImport(), volumecopy.Unsupported)
	w.refused(h.checkMounted(w.root), volumecopy.Unsupported)
	must(t, h.checkMounted(w.root+"/disk2"))
	must(t, os.Remove(h.disks.file(w.root+"/disk")))
	must(t, check("db", 4))
	must(t, w.forceImport())
}
