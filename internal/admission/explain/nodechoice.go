package explain

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/orchestrator"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file turns a scheduler decision into the reason that "service explain" gives for a task's node. "Swarm's rule"
// is the strategy spread, which can divide a group of new tasks less evenly than the strategy even.

// chosenBecause begins the reasons that count the tasks of a node.
const chosenBecause = "chosen because that node "

// Choice says why the scheduler has chosen a node for a task: "no other node was suitable". It returns "" if the
// decision does not say so.
func Choice(d *scheduler.Decision, nodeID string, p *swarm.Placement) string {
	return choice(d, nodeID, p, "had")
}

// SimulatedChoice is Choice in the present tense, for a decision that was only simulated.
func SimulatedChoice(d *scheduler.Decision, nodeID string, p *swarm.Placement) string {
	return choice(d, nodeID, p, "has")
}

func choice(d *scheduler.Decision, nodeID string, p *swarm.Placement, has string) string {
	suitable := d.Nodes
	for _, r := range d.Rejected {
		suitable -= r.Nodes
	}
	labels := spreadLabels(p)
	i := slices.IndexFunc(d.Winners, func(c scheduler.Choice) bool { return c.NodeID == nodeID })
	switch {
	case i < 0 && d.WinnerNodes <= max(1, len(d.Winners)):
		return "" // the decision is about other nodes
	case suitable == 1:
		return "no other node was suitable"
	case d.Uneven != nil:
		return fmt.Sprintf("Swarm's rule divided %d new tasks unevenly", d.Placed)
	case d.Placed > 1 && len(labels) > 0:
		return spreadOver(labels)
	case d.Strategy == scheduler.Pack && len(labels) > 0:
		return spreadOver(labels)
	case d.Strategy == scheduler.Pack:
		return "to fill the fullest node that " + has + " room"
	case d.WinnerNodes > 1:
		return fmt.Sprintf("to spread %s evenly over %s",
			humanize.Count(d.Placed, "new task"), humanize.Count(d.WinnerNodes, "node"))
	}
	chosen := d.Winners[i]
	fewer := func(c scheduler.Choice) bool { return c.ServiceTasks < chosen.ServiceTasks }
	switch {
	case slices.ContainsFunc(d.RunnersUp, fewer) && len(labels) > 0:
		return spreadOver(labels)
	case slices.ContainsFunc(d.RunnersUp, fewer):
		return "the service failed less often there than on other nodes"
	case chosen.ServiceTasks == 0:
		return chosenBecause + has + " no active task of this service"
	}
	return fmt.Sprintf("%s%s the fewest tasks of this service (%d)", chosenBecause, has, chosen.ServiceTasks)
}

// spreadLabels returns the node labels over which the tasks of a service are to be spread.
func spreadLabels(p *swarm.Placement) (labels []string) {
	if p == nil {
		return nil
	}
	for _, pref := range p.Preferences {
		if pref.Spread != nil {
			labels = append(labels, pref.Spread.SpreadDescriptor)
		}
	}
	return labels
}

func spreadOver(labels []string) string {
	return "to spread the service over " + strings.Join(labels, " and ")
}

// nextNode says which node a task would get at present, and why: "vm1: it has the fewest tasks of this service: 1,
// others have 2". The decision must be in its full form and have a winner.
func nextNode(d *scheduler.Decision) string {
	name := cmp.Or(d.Winners[0].Hostname, d.Winners[0].NodeID)
	for _, verb := range []string{" has ", " is "} {
		if rest, ok := strings.CutPrefix(d.Why, name+verb); ok {
			return name + ": it" + verb + rest
		}
	}
	return name + ": " + d.Why
}

// unevenness says that Swarm's rule has placed a task's group unevenly, and what helps. It returns "" if it has not, or
// if the table of now shows that the gap has closed.
func (e *Explainer) unevenness(svc *cluster.Service, recorded []orchestrator.Decision, now *scheduler.Decision) string {
	for _, d := range recorded {
		p := d.Placement
		if svc == nil || p == nil || p.Uneven == nil || presentGap(p.Uneven, now) < 2 {
			continue
		}
		text := fmt.Sprintf("Swarm's rule placed %d new tasks of %s unevenly: %s.\n", p.Placed, svc.Spec.Name, p.Uneven)
		if svc.Spec.Mode.Replicated != nil && orchestrator.BindingVolume(svc) == "" && !volumeplace.InGroup(svc) {
			text += fmt.Sprintf("To even them out, run 'miniswarm rebalance %s'.\n", svc.Spec.Name)
		}
		if scheduler.StrategyOf(e.snap.Cluster()) == scheduler.Spread {
			text += "To avoid it, run 'miniswarm update --strategy even'.\n"
		}
		return text
	}
	return ""
}

// presentGap returns how many more tasks of the service u.Most has than u.Fewest.
func presentGap(u *scheduler.Uneven, now *scheduler.Decision) int {
	tasks, level := make(map[string]int), slices.Index(now.Spread, u.Label)
	for _, row := range now.Table {
		name := cmp.Or(row.Hostname, row.NodeID)
		if level >= 0 && level < len(row.Branch) {
			name = row.Branch[level]
		}
		if tasks[name] += row.ServiceTasks; row.NodeID == now.CurrentNode {
			tasks[name]++ // the table leaves out the explained task
		}
	}
	return tasks[u.Most] - tasks[u.Fewest]
}
