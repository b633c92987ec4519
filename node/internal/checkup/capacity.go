package checkup

import (
	"fmt"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/orchestrator"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This check of 'miniswarm doctor' simulates the loss of each node. A replica is pinned if a volume, a placement group
// or a constraint ties it to its node. Bad is a warning, and Note is only informational.

// maxLosses is how many nodes the check of spare capacity names before it ends.
const maxLosses = 6

// FailoverCapacity finds the nodes whose loss would leave replicas without a node. It says nothing about a cluster of
// one node, whose owner knows that. Pinned replicas get a note instead of a warning, because their owner has chosen
// that.
func FailoverCapacity(snap *cluster.Snapshot, now time.Time) []problems.Finding {
	const check = "spare capacity"
	const intended = "; no action is needed unless they must survive that failure"
	const last = " (other nodes may be affected too)"
	const makeRoom = "2. Add a node, or change the reservations or the placement of the services."
	if snap.Len(cluster.KindNode) < 2 {
		return nil
	}
	var warnings, notes []problems.Finding
	for n, shortages := range scheduler.NodeLosses(snap, now, pinOf(snap)) {
		switch text := lossText(n, shortages, true); {
		case text == "":
		case len(notes) < maxLosses-1:
			notes = append(notes, problems.Note(check, "%s%s", text, intended))
		case len(notes) == maxLosses-1:
			notes = append(notes, problems.Note(check, "%s%s%s", text, intended, last))
		}
		text := lossText(n, shortages, false)
		if text == "" {
			continue
		}
		advice := "1. See why: 'miniswarm simulate --from-cluster --fail " + problems.Reference(snap, n) + "'. " + makeRoom
		if len(warnings) == maxLosses-1 {
			warnings = append(warnings, problems.Warn(check, advice, "%s%s", text, last))
			break
		}
		warnings = append(warnings, problems.Warn(check, advice, "%s", text))
	}
	if len(warnings)+len(notes) == 0 {
		return []problems.Finding{problems.Pass(check, "the replicas of any one node would fit on the others")}
	}
	return append(warnings, notes...)
}

// pinOf returns a function that names what keeps the replicas of a service with their data, or returns "".
func pinOf(snap *cluster.Snapshot) func(*cluster.Service) string {
	ix := volumeplace.IndexOf(snap)
	return func(s *cluster.Service) string {
		if volume := orchestrator.BindingVolume(s); volume != "" {
			return "volume " + volume
		}
		if volumeplace.Pinned(snap, s) && s.Spec.Mode.Replicated != nil {
			return "anonymous volume or writable file"
		}
		if g, isMember := volumeplace.GroupOf(&s.Spec); isMember && ix.GroupData(snap, g).Node != "" {
			return "placement group " + g.Name
		}
		return ""
	}
}

// lossText names either the pinned replicas among the shortages or the others. It returns "" if there are none.
func lossText(n *cluster.Node, shortages []scheduler.Shortage, pinned bool) string {
	var parts []string
	for _, s := range shortages {
		if s.Pinned != pinned {
			continue
		}
		part := fmt.Sprintf("%d of %s", s.Replicas, s.Service)
		if s.Volume != "" {
			part += " (pinned by its " + s.Volume + ")"
		} else if s.Pinned {
			part += " (pinned by a constraint)"
		}
		parts = append(parts, part)
	}
	if len(parts) == 0 {
		return ""
	}
	if rest := len(parts) - maxServices; rest > 0 {
		parts = append(parts[:maxServices], "and those of "+humanize.Count(rest, "more service"))
	}
	return fmt.Sprintf("if %s fails, no other node can take these replicas: %s",
		n.Name(), strings.Join(parts, ", "))
}
