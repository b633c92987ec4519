package agent

import (
	"context"
	"sync"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/stream/keepalive"
	"github.com/miniswarm/miniswarm/internal/stream/leaderconn"
)

// StartKeepalives asks these managers to leave the node's tasks in place after the daemon has exited. The request holds
// for up to a minute, and only while the containers run.
func (a *Agent) StartKeepalives(ctx context.Context, managers []protocol.ManagerAddr) {
	pids := a.worker.vitalProcesses()
	if len(pids) == 0 || a.presence.Gone() {
		return
	}
	var asking sync.WaitGroup
	defer asking.Wait()
	for _, m := range managers {
		asking.Go(func() {
			conn, err := leaderconn.Open(ctx, a.cfg.Dial, m.Addr, keepalive.Path)
			if err == nil {
				err = keepalive.Send(conn.Conn, pids)
			}
			if err != nil {
				a.log.Info("cannot announce the stop to a manager", "manager", m.Addr, "err", plainText(err),
					"effect", "if it leads, it replaces this node's tasks after three heartbeat periods",
					"todo", "nothing if that manager is stopped")
			}
		})
	}
}

// vitalProcesses returns the processes whose exit ends the keepalives: no daemon would take such a replica out of the
// routes. Jobs and one-off tasks are expected to exit, so they count only if the node runs nothing else.
func (w *worker) vitalProcesses() []int {
	var replicas, others []int
	for _, r := range w.allRunners() {
		t, st := r.current()
		if r.container() == nil || !isStartingOrRunning(st.State) || !t.Wanted() || r.isRemoved() {
			continue
		}
		isWork := t.JobIteration != nil || t.OneOff != nil
		switch c, _ := r.ctl.Status(); {
		case c.PID == 0:
		case isWork:
			others = append(others, c.PID)
		default:
			replicas = append(replicas, c.PID)
		}
	}
	if len(replicas) == 0 {
		return others
	}
	return replicas
}
