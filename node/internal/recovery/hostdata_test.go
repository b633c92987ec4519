package recovery

import (
	"testing"

	"github.com/miniswarm/miniswarm/internal/backup/archive"
)

func TestAHostPathGetsTheDataOfOneNode(t *testing.T) {
	state, _ := twoReplicas()
	got := oneOfEachName(state.Snapshot(), []archive.Volume{
		{Name: "blog", NodeID: "a", Path: "/srv/data/blog"},
		{Name: "shop", NodeID: "b", Path: "/srv/data"},
		{Name: "wiki", NodeID: "b", Path: "/srv/data/blog2"},
	})
	if len(got) != 2 || got[0].Name != "blog" || got[1].Name != "wiki" {
		t.Errorf("the restored volumes are %+v", got)
	}
}

func TestAPathThatNoServiceMountsIsNotRestored(t *testing.T) {
	state, _ := twoReplicas()
	w := &fullBackup{volumes: []archive.Volume{{Name: "db", NodeID: "a", Path: "/srv/other"}}}
	if _, err := w.setPaths(state.Snapshot(), nil); err == nil {
		t.Error("the index alone has chosen a path")
	}
}
