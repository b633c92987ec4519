package volumetransfer

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
)

func TestDrainMovesTheRest(t *testing.T) {
	inWorld(t, []string{"data"}, func(w *world) {
		ctx := w.t.Context()
		w.do(func() {
			w.machines["a"].volumes["dir"], w.written["dir"] = 1, 1
			w.machines["b"].directory.CannotArrive = "it has other files"
			w.machines["c"].directory.FileSystem = 1
		})
		time.Sleep(time.Second)
		w.create("sync", []string{"dir"}, func(s *cluster.Service) {
			s.Spec.TaskTemplate.ContainerSpec.Mounts[0].VolumeOptions = &mount.VolumeOptions{
				Labels:       map[string]string{cluster.LabelCreateFolder: "true"},
				DriverConfig: &mount.Driver{Options: map[string]string{"device": "/srv/app"}},
			}
		})
		w.expectOn("sync", "a")
		_, preview := w.leader().PreviewAll(ctx, w.Snapshot(), "a")
		w.succeed(w.leader().MoveAll(ctx, "a", false))
		if w.runsOn("db") == "a" || w.runsOn("sync") != "a" {
			t.Errorf("db runs on %s, sync on %s", w.runsOn("db"), w.runsOn("sync"))
		}
		for _, want := range []string{"directory /srv/app of sync", "it has other files", "c has too little space"} {
			w.expectRefusal(want)(api.TransferPlans{}, preview)
			w.expectRefusal(want)(w.leader().MoveAll(ctx, "a", false))
		}
		w.do(func() { w.machines["c"].free, w.machines["c"].directoryFree = 0, volumeSize })
		w.expectRefusal("too old to transfer the directory /srv/app")(w.leader().Copy(ctx, "dir", request{Node: "c"}))
		w.succeed(w.leader().MoveAll(ctx, "a", false))
		w.expectOn("sync", "c")
	})
}

func TestDrainNamesPinnedGroups(t *testing.T) {
	inWorld(t, []string{"data"}, func(w *world) {
		w.createGroup("/srv")
		for _, want := range []string{"can run only on b", "of proxy, x, y: the placement group stays"} {
			w.expectRefusal(want)(w.leader().MoveAll(w.t.Context(), "b", false))
		}
	})
}
