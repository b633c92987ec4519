package simulate

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file answers "what if": it compares two snapshots of a cluster replica by replica.

// The kinds of a [Move].
const (
	KindMove    = "move"    // the replica goes to another node
	KindReplace = "replace" // the replica gets a new task on the same node
	KindStart   = "start"
	KindStop    = "stop"
	KindWait    = "wait" // the replica finds no node
)

// Move is what happens to one replica between two moments.
type Move struct {
	Kind, Name, ServiceID string
	OldTask, NewTask      string `json:",omitempty"`
	// From and To are hostnames.
	FromID, From, ToID, To string `json:",omitempty"`
	// Why says why the replica waits.
	Why string `json:",omitempty"`
}

func (m Move) String() string {
	switch {
	case m.Kind == KindMove:
		return fmt.Sprintf("%s moves from %s to %s", m.Name, m.From, m.To)
	case m.Kind == KindReplace:
		return fmt.Sprintf("%s is replaced on %s", m.Name, m.To)
	case m.Kind == KindStart:
		return fmt.Sprintf("%s starts on %s", m.Name, m.To)
	case m.Kind == KindStop:
		return fmt.Sprintf("%s stops on %s", m.Name, m.From)
	case m.From != "":
		return fmt.Sprintf("%s from %s must wait: %s", m.Name, m.From, m.Why)
	}
	return fmt.Sprintf("%s must wait: %s", m.Name, m.Why)
}

// currentTasks returns the newest task of each replica that runs or is to run.
func currentTasks(snap *cluster.Snapshot) map[replica]*cluster.Task {
	current := make(map[replica]*cluster.Task)
	for t := range snap.Tasks() {
		if t.ServiceID == "" || !t.Wanted() || cluster.Terminal(t.Status.State) {
			continue
		}
		if key := replicaOf(t); current[key] == nil || t.CreatedAt.After(current[key].CreatedAt) {
			current[key] = t
		}
	}
	return current
}

// Moves returns the replicas that differ between two moments: first those without a node, then the others, by name.
func Moves(before, after *cluster.Snapshot) []Move {
	was, is := currentTasks(before), currentTasks(after)
	var moves []Move
	add := func(old, t *cluster.Task) {
		m := Move{ServiceID: cmp.Or(t, old).ServiceID}
		if old != nil && old.Live() {
			m.Name, m.OldTask, m.FromID, m.From = TaskName(before, old), old.ID, old.NodeID, NodeName(before, old.NodeID)
		}
		if t != nil {
			m.Name, m.NewTask = TaskName(after, t), t.ID
		}
		if t != nil && t.Live() {
			m.ToID, m.To = t.NodeID, NodeName(after, t.NodeID)
		}
		switch {
		case m.OldTask == m.NewTask, old != nil && m.FromID == "" && m.ToID == "":
			return
		case t == nil:
			m.Kind = KindStop
		case m.ToID == "":
			m.Kind, m.Why = KindWait, t.Status.Err
		case m.FromID == "":
			m.Kind = KindStart
		case m.FromID == m.ToID:
			m.Kind = KindReplace
		default:
			m.Kind = KindMove
		}
		moves = append(moves, m)
	}
	// A replica that is between two attempts would start again whatever else happens.
	for old := range before.Tasks() {
		if old.DesiredState != swarm.TaskStateReady || !cluster.Terminal(old.Status.State) {
			continue
		}
		key := replicaOf(old)
		if t := is[key]; was[key] == nil && t != nil && t.Live() && t.SpecVersion == old.SpecVersion {
			delete(is, key)
		}
	}
	for key, t := range is {
		add(was[key], t)
	}
	for key, old := range was {
		if is[key] == nil {
			add(old, nil)
		}
	}
	slices.SortFunc(moves, func(a, b Move) int {
		switch {
		case a.Kind == KindWait && b.Kind != KindWait:
			return -1
		case a.Kind != KindWait && b.Kind == KindWait:
			return 1
		}
		return cmp.Or(scheduler.CompareNames(a.Name, b.Name), cmp.Compare(a.NewTask, b.NewTask),
			cmp.Compare(a.OldTask, b.OldTask))
	})
	return moves
}

// Summarize counts moves in one sentence.
func Summarize(moves []Move) string {
	counts := make(map[string]int)
	for i := range moves {
		counts[moves[i].Kind]++
	}
	var parts []string
	for _, k := range [][2]string{
		{KindMove, "move"}, {KindStart, "start"}, {KindReplace, "be replaced on the same node"},
		{KindStop, "stop"}, {KindWait, "find no node"},
	} {
		if n := counts[k[0]]; n > 0 {
			parts = append(parts, humanize.Count(n, "replica")+" would "+k[1])
		}
	}
	return cmp.Or(strings.Join(parts, ", "), "No replica would move") + "."
}

// NoLeaderWarning is the sentence for a world that ends without a leader.
const NoLeaderWarning = "The managers would have no majority: nothing can be replaced or changed until enough are back."
