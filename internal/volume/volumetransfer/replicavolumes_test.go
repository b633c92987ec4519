package volumetransfer

import (
	"maps"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/stacklabel"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

func TestMoveNamesTheImplicitDataOfItsGroup(t *testing.T) {
	inWorld(t, []string{"data"}, func(w *world) {
		g := volumeplace.Group{GroupID: volumeplace.GroupID{Name: "g"}, Node: "b"}
		for name, volumes := range map[string][]string{"x": {"x"}, "redis": nil} {
			w.create(name, volumes, func(s *cluster.Service) {
				s.Spec.Labels = map[string]string{cluster.LabelPlacementGroup: g.Label(), stacklabel.Key: "app"}
			})
			w.expectOn(name, "b")
		}
		w.do(func() {
			w.must(cluster.CreateOf(&cluster.Release{ID: "r", Stack: "app"}))
			for old := range w.state.Snapshot().TasksOfService("redis") {
				task := *old
				task.Labels = map[string]string{replicadata.LabelPaths: "/data"}
				maps.Copy(task.Labels, old.Labels)
				w.must(cluster.UpdateOf(&task))
			}
		})
		response, err := w.leader().Move(w.t.Context(), "x", request{Node: "c", DryRun: true})
		notes := strings.Join(response.Notes, "\n")
		if err != nil || !strings.Contains(notes, "redis.1 loses any data in /data") || strings.Contains(notes, "x.1 loses") {
			w.t.Errorf("the move gives %v, and notes %q", err, notes)
		}
	})
}
