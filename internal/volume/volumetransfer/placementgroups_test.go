package volumetransfer

import (
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// createGroup creates the members x and y, with a volume each, and proxy on node b.
func (w *world) createGroup(directories ...string) {
	g := volumeplace.Group{GroupID: volumeplace.GroupID{Name: "g"}, Node: "b", Directories: directories}
	for name, volumes := range map[string][]string{"x": {"x"}, "y": {"y"}, "proxy": nil} {
		w.create(name, volumes, func(s *cluster.Service) {
			s.Spec.Labels = map[string]string{cluster.LabelPlacementGroup: g.Label()}
		})
		w.expectOn(name, "b")
	}
}

func TestGroupMovesAsAWhole(t *testing.T) {
	inWorld(t, []string{"data"}, func(w *world) {
		w.createGroup()
		w.succeed(w.leader().Move(w.t.Context(), "x", request{Node: "c"}))
		for _, name := range []string{"x", "y", "proxy"} {
			w.expectOn(name, "c")
		}
	})
}

func TestPinnedGroupDoesNotMove(t *testing.T) {
	inWorld(t, []string{"data"}, func(w *world) {
		w.createGroup("/srv")
		_, err := w.leader().Move(w.t.Context(), "x", request{Node: "c"})
		if err == nil || !strings.Contains(err.Error(), "directory /srv") {
			w.t.Errorf("the move gives %v", err)
		}
	})
}
