package oneoff

import (
	"cmp"
	"fmt"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// The exit codes of "docker run" for a command that has not run. The engine records the last two.
const (
	ExitNotRun        = 125
	exitNotExecutable = 126
	exitNotFound      = 127
)

// exitKilled is the exit code after SIGKILL.
const exitKilled = 137

// Status returns how far a one-off task has come. created is the task as it was stored; snap may no longer have it.
func Status(snap *cluster.Snapshot, created *cluster.Task) api.RunStatus {
	st := api.RunStatus{TaskID: created.ID, State: swarm.TaskStateRemove}
	fail := func(code int, why string) api.RunStatus {
		st.Ended, st.ExitCode, st.Failure = true, code, why
		return st
	}
	t := snap.Task(created.ID)
	if t == nil {
		return fail(ExitNotRun, whyStopped(snap, created))
	}
	if st.State = t.Status.State; t.NodeID != "" {
		st.Node = snap.NodeName(t.NodeID)
	}
	code, err := cmp.Or(t.Status.ContainerStatus, &swarm.ContainerStatus{}).ExitCode, t.Status.Err
	switch {
	case st.State == swarm.TaskStateComplete:
		st.Ended, st.Exited = true, true
	case t.EndedWithEngine(): // its exit code only answers the engine's stop signal
		return fail(ExitNotRun, fmt.Sprintf("the task was interrupted on node %s: %s", st.Node, err))
	case st.State == swarm.TaskStateOrphaned:
		return fail(ExitNotRun, "node "+st.Node+" is down or was removed, so the task's result is unknown; "+
			"the command may still run there until the node is back")
	case statuscode.CauseOf(t) == cluster.CauseExited:
		st.Ended, st.Exited, st.ExitCode = true, true, code
		if code == exitKilled { // the command could not say why, but the node may know: too little memory
			st.Failure = err
		}
	case st.State == swarm.TaskStateFailed && (code == exitNotExecutable || code == exitNotFound):
		return fail(code, err)
	case st.State == swarm.TaskStateShutdown:
		return fail(ExitNotRun, whyStopped(snap, t))
	case cluster.Terminal(st.State):
		return fail(ExitNotRun, fmt.Sprintf("the task has failed on node %s: %s", st.Node, err))
	case !t.Wanted():
		st.Stopping = whyStopped(snap, t)
	case t.NodeID == "" && err != "" && statuscode.CauseOf(t) != cluster.CauseVolumeMoving:
		return fail(ExitNotRun, "no node can run the task: "+err)
	default:
		st.Waiting = err
	}
	return st
}

func whyStopped(snap *cluster.Snapshot, t *cluster.Task) string {
	const stopped = "the task was stopped"
	n := snap.Node(t.NodeID)
	switch barred, _ := volumeplace.Barred(snap, t, t.NodeID); {
	case snap.Service(t.Owner()) == nil:
		return stopped + ", because service " + t.ServiceAnnotations.Name + " was removed"
	case n != nil && n.Spec.Availability == swarm.NodeAvailabilityDrain:
		return stopped + ", because node " + n.Name() + " was drained"
	case barred != "":
		return stopped + ": " + barred
	}
	return stopped + " by 'miniswarm task stop', or because the cluster's leader has changed"
}
