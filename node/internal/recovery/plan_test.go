package recovery

import (
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/manager/backup"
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
	if got := strings.Join(p.Report.Warnings, "\n"); !strings.Contains(got, "volume db from vm2 to vm3 is canceled") {
		t.Errorf("the warnings are %q", got)
	}
}

func TestRecoveryFromABackupStartsNoOneOffTask(t *testing.T) {
	for _, c := range []struct {
		state              swarm.TaskState
		backup, all, stops bool
	}{
		{swarm.TaskStatePreparing, true, false, true},
		{swarm.TaskStatePreparing, true, true, true},
		{swarm.TaskStatePreparing, false, false, false},
		{swarm.TaskStateRunning, true, false, false},
	} {
		state, cl, n := cluster.NewState(), &cluster.Cluster{}, &cluster.Node{}
		task := &cluster.Task{OneOff: &cluster.OneOff{Detached: true}}
		cl.ID, cl.Spec.Name, n.ID = "cluster", cluster.ClusterName, "vm2"
		task.ID, task.NodeID, task.DesiredState, task.Status.State = "t1", n.ID, swarm.TaskStateRunning, c.state
		for _, o := range []cluster.Object{cl, n, task} {
			state.Restore(o)
		}
		p := &Plan{salvaged: &raftstore.Salvaged{State: state}, state: &statedir.State{}, all: c.all, full: &fullBackup{}}
		if p.self.NodeID = "vm1"; c.backup {
			p.Report.Backup = &backup.Manifest{}
		}
		if err := (&Machine{Now: time.Now}).makeOnlyManager(p, nil, state.Snapshot()); err != nil {
			t.Fatal(err)
		}
		named := strings.Contains(strings.Join(p.Report.Warnings, "\n"), "run.t1")
		if wanted := state.Snapshot().Task("t1").Wanted(); wanted == c.stops || named != c.stops {
			t.Errorf("%+v: wanted: %t; warnings: %q", c, wanted, p.Report.Warnings)
		}
	}
}
