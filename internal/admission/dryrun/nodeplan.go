package dryrun

import (
	"fmt"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/rollout/members"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// This file has the dry run of node changes, such as a drain or a removal. It simulates a copy of the cluster (the
// World), and reports which replicas would move.

// NodesResponse is the response of POST /miniswarm/plan/nodes.
type NodesResponse struct {
	Moves []simulate.Move
	// Warnings name the replicas that the change parts from their volumes.
	Warnings []string `json:",omitempty"`
	// Settled and Text are as in [Response].
	Settled bool
	Text    string
}

// RunNodes is [Simulation.Run] for changes of nodes. It returns what happened to the replicas of all services.
func (s *Simulation) RunNodes(more func() bool) NodesResponse {
	var b strings.Builder
	b.WriteString(nothingChanged)
	var warnings []string
	for old := range s.before.Nodes() {
		name, n := simulate.NodeName(s.before, old.ID), s.World.Snapshot().Node(old.ID)
		if n == old {
			continue
		}
		if n == nil {
			fmt.Fprintf(&b, "node %s would be removed\n", name)
			warnings = append(warnings, volumeplace.NodeWarnings(s.before, old, nil)...)
			continue
		}
		warnings = append(warnings, volumeplace.NodeWarnings(s.World.Snapshot(), old, &n.Spec)...)
		changes, verb := fieldChanges(old.Spec, n.Spec), "be updated"
		if len(changes) == 0 {
			verb = "not change"
		}
		fmt.Fprintf(&b, "node %s would %s\n", name, verb)
		for _, c := range changes {
			fmt.Fprintf(&b, "  %s\n", c)
		}
		for _, note := range members.ActivationNotes(s.before, old, &n.Spec) {
			fmt.Fprintf(&b, "  note: %s\n", note)
		}
	}
	result := s.play(more)
	was, _ := countManagers(s.before)
	if all, ready := countManagers(result.Snapshot); all != was {
		fmt.Fprintf(&b, "The cluster would have %s (%d ready) and would tolerate %s.\n",
			humanize.Count(all, "manager"), ready, humanize.Count(max(0, ready-all/2-1), "manager failure"))
	}
	moves := simulate.Moves(s.before, result.Snapshot)
	fmt.Fprintf(&b, "\n%s\n", simulate.Summarize(moves))
	for _, m := range moves {
		fmt.Fprintf(&b, "  %s\n", m)
	}
	for _, warning := range warnings {
		fmt.Fprintf(&b, "Warning: %s\n", warning)
	}
	if !result.Settled {
		b.WriteString(notSettled)
	}
	return NodesResponse{Moves: moves, Warnings: warnings, Settled: result.Settled, Text: b.String()}
}

func countManagers(snap *cluster.Snapshot) (all, ready int) {
	for n := range snap.Nodes() {
		if n.Spec.Role == swarm.NodeRoleManager {
			if all++; n.Status.State == swarm.NodeStateReady {
				ready++
			}
		}
	}
	return all, ready
}
