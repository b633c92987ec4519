package recovery

import (
	"strings"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
	"github.com/miniswarm/miniswarm/raftstore"
)

// A leader that gives up a move in its last step deletes the target's volume. After a recovery, that may be the only
// one with what was written since.
func TestRecoveryGivesUpMovesAndKeepsTheirTargets(t *testing.T) {
	state, c := cluster.NewState(), &cluster.Cluster{}
	c.ID, c.Spec.Name = "cluster", cluster.ClusterName
	state.Restore(c)
	state.Restore(&cluster.Volume{Name: "db", Transfer: &cluster.VolumeTransfer{
		ID: "1", Kind: cluster.TransferMove, Step: cluster.StepActivate, From: "vm2", To: "vm3", Hold: true,
	}})
	p := &Plan{salvaged: &raftstore.Salvaged{State: state}, state: &statedir.State{}}
	p.self.NodeID = "vm1"
	if err := (&Machine{Now: time.Now}).makeOnlyManager(p, nil, state.Snapshot()); err != nil {
		t.Fatal(err)
	}
	if v := state.Snapshot().Volume("db"); v.Transfer != nil || len(v.Outdated) > 0 || v.Leftovers[0].Marked {
		t.Errorf("the volume is %+v", v)
	}
	if got := strings.Join(p.Report.Warnings, "\n"); !strings.Contains(got, "volume db from vm2 to vm3 is given up") {
		t.Errorf("the warnings are %q", got)
	}
}
