package backuplock

import (
	"strings"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/health/problems"
)

func TestAPartialBackupIsRecordedWithoutANewFeature(t *testing.T) {
	for _, level := range []cluster.FeatureLevel{6, 7} {
		c, state, now := &cluster.Cluster{FeatureLevel: level}, cluster.NewState(), time.Now()
		c.ID, c.Spec.Name = "c", cluster.ClusterName
		state.Restore(Record(c, "vm1", api.SavedBackup{Lacks: "/srv/media"}, now).Changes[0].Object)
		if last := state.Snapshot().LastBackup(); (last.Lacks != "") != (level == 7) {
			t.Errorf("level %d stores %+v", level, last)
		}
		f := problems.Backup(state.Snapshot(), true, now)[0]
		if f.Level != problems.Warning || strings.Contains(f.Says, "complete") || !strings.Contains(f.Cure, "/srv/media") {
			t.Errorf("level %d: doctor finds %+v", level, f)
		}
	}
}
