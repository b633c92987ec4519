package engineapi

import (
	"net/http"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/study/recording"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file streams a recording of the leader's orchestrator, as one JSON frame per line. The first frame is full: it
// has the whole cluster state. Each later one has a pass of the orchestrator and the changes that followed, or a change
// in the managers' states. A replayable recording restarts the planner, so that a simulator can repeat its decisions.

const (
	// managersPoll is how often an idle stream looks whether the state of a manager has changed.
	managersPoll = 500 * time.Millisecond
	// frameWriteTimeout ends a stream whose client does not read, and frees the frames that wait for it.
	frameWriteTimeout = 2 * time.Minute
)

// streamFrames responds with a recording that ends with the leader's term.
func streamFrames(c Manager, w http.ResponseWriter, r *http.Request) error {
	replayable, err := httpapi.Bool(r, "replayable")
	if err != nil || r.Method == http.MethodHead {
		return err
	}
	frames, err := c.Frames(r.Context(), replayable && !restricted(r))
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/x-ndjson")
	out, rc := recording.NewWriter(w, []byte(r.Header.Get(recording.HeaderKey))), http.NewResponseController(w)
	if restricted(r) {
		out.MaskAlike()
	}
	keepAlive := r.Header.Get(recording.HeaderKeepAlive) != ""
	poll := time.NewTicker(managersPoll)
	defer poll.Stop()
	var last simulate.Frame
	for {
		var f simulate.Frame
		var ok bool
		select {
		case <-r.Context().Done():
			return nil
		case f, ok = <-frames:
			if !ok && last.Snapshot == nil {
				return errMisdirected
			} else if !ok {
				return nil
			}
		case now := <-poll.C:
			if f.Time, f.Snapshot = now, last.Snapshot; f.Snapshot == nil || len(frames) > 0 {
				continue
			}
		}
		if f.Managers = last.Managers; f.Full || len(frames) == 0 {
			indexes, _ := c.LogIndexes(r.Context()) // after an error the indexes are unknown, and the stream ends soon
			f.Managers = managerStates(c, f.Snapshot, indexes)
		}
		isNews := f.Full || f.Pass != nil || !slices.Equal(f.Managers, last.Managers)
		if f.Time.Before(last.Time) {
			f.Time = last.Time
		}
		_ = rc.SetWriteDeadline(time.Now().Add(frameWriteTimeout)) // not every connection has deadlines
		if keepAlive {
			_, err = w.Write([]byte("\n"))
		}
		if isNews && err == nil {
			last, err = f, out.Write(f)
		}
		if err != nil || rc.Flush() != nil {
			return nil // the client has left
		}
		_ = rc.SetWriteDeadline(time.Time{})
	}
}

func managerStates(c Manager, snap *cluster.Snapshot, indexes map[uint64]uint64) (all []simulate.Manager) {
	_, leader, _ := c.Leader()
	for _, m := range c.Members() {
		all = append(all, simulate.Manager{
			NodeID: m.NodeID, Hostname: simulate.NodeName(snap, m.NodeID), Leader: m.NodeID == leader,
			Reachable: c.Reachability(m.NodeID) == swarm.ReachabilityReachable, Index: indexes[m.RaftID],
		})
	}
	slices.SortStableFunc(all, func(a, b simulate.Manager) int { return scheduler.CompareNames(a.Hostname, b.Hostname) })
	return all
}
