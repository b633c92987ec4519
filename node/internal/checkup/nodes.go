package checkup

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/plural"
	"github.com/miniswarm/miniswarm/internal/volumeplace"
	"github.com/miniswarm/miniswarm/manager/identity"
	"github.com/miniswarm/miniswarm/node/doctor"
)

const (
	// startMachine is the first step for a node that does not answer.
	startMachine = "Start that machine, or run 'miniswarm start' on it."
	// startupTime is how long a task or a rotation may take before it is worth a finding.
	startupTime = 30 * time.Second
)

// Name returns a node's host name, or its id if the name is not known.
func Name(n *cluster.Node) string {
	return cmp.Or(n.Description.Hostname, n.ID)
}

// reference returns the argument for a command about a node: its name, or its id if another node has the same name,
// like a machine that left and joined again.
func reference(snap *cluster.Snapshot, n *cluster.Node) string {
	name := Name(n)
	for other := range snap.Nodes() {
		if other.ID != n.ID && Name(other) == name {
			return n.ID
		}
	}
	return name
}

func removeNode(ref string) string { return "'miniswarm node rm --force " + ref + "'" }

// Nodes checks which nodes are ready.
func Nodes(snap *cluster.Snapshot) []doctor.Finding {
	const check = "nodes"
	var out []doctor.Finding
	ready, unavailable := 0, 0
	for n := range snap.Nodes() {
		ref := reference(snap, n)
		switch {
		case n.EngineGone():
			out = append(out, doctor.Broken(check, "On that node, run 'systemctl start docker'; if the engine hangs, "+
				"'systemctl restart docker'.", "%s is %s: its Docker Engine does not answer, so it gets no new tasks",
				Name(n), n.State()).About(nodeSubject(n.ID)))
		case n.Status.State == swarm.NodeStateReady:
			ready++
		case volumeplace.Successor(snap, n.ID) != nil:
			remove := removeNode(ref)
			if n.Spec.Role == swarm.NodeRoleManager {
				remove = removeManager(ref)
			}
			out = append(out, doctor.Broken(check,
				"If that is the same machine, run "+remove+"."+volumeplace.LossAdvice(snap, n),
				"%s (%s) is %s, and a new node has its host name and address", Name(n), n.Status.Addr, n.Status.State,
			).About(nodeSubject(n.ID)))
		case n.Spec.Availability == swarm.NodeAvailabilityDrain:
			remove := "'miniswarm node rm " + ref + "'"
			if n.Spec.Role == swarm.NodeRoleManager {
				remove = removeManager(ref)
			}
			out = append(out, doctor.Bad(check, "If it will not come back, run "+remove+"."+volumeplace.LossAdvice(snap, n),
				"%s is drained and %s: %s", Name(n), n.Status.State, n.Status.Message))
		default:
			start, remove := startMachine, removeNode(ref)
			if n.Spec.Role == swarm.NodeRoleManager {
				start, remove = startManager(snap), removeManager(ref)
			}
			out = append(out, doctor.Broken(check,
				fmt.Sprintf("1. %s 2. Make sure that it reaches the managers. 3. If the machine is lost, run %s.",
					start, remove)+volumeplace.LossAdvice(snap, n),
				"%s (%s) is %s: %s", Name(n), n.Status.Addr, n.Status.State, n.Status.Message).About(nodeSubject(n.ID)))
		}
		if n.Spec.Availability != swarm.NodeAvailabilityActive {
			unavailable++
		}
	}
	says := fmt.Sprintf("%d of %s ready", ready, plural.Count(snap.Len(cluster.KindNode), "node"))
	if unavailable > 0 {
		says += fmt.Sprintf(", %d paused or drained", unavailable)
	}
	return append(out, doctor.Good(check, "%s", says))
}

// RootRotation names the nodes that a rotation of the root CA waits for.
func RootRotation(snap *cluster.Snapshot, now time.Time) []doctor.Finding {
	const check = "root rotation"
	c := snap.Cluster()
	if c == nil || c.Rotation == nil {
		return nil
	}
	var waiting []string
	for _, id := range identity.Outstanding(snap) {
		n := snap.Node(id)
		waiting = append(waiting, fmt.Sprintf("%s (%s)", reference(snap, n), n.Status.State))
	}
	slices.Sort(waiting)
	if len(waiting) == 0 {
		return []doctor.Finding{doctor.Good(check,
			"in progress: all nodes have renewed their certificates; the leader now completes the rotation by itself")}
	}
	if now.Sub(c.UpdatedAt) < startupTime {
		return []doctor.Finding{doctor.Good(check,
			"in progress: %s yet to get a new certificate", plural.Count(len(waiting), "node"))}
	}
	return []doctor.Finding{doctor.Bad(check,
		"Start the listed nodes that are down; run 'miniswarm doctor' on the other listed nodes. "+
			"If one is lost: 'miniswarm node rm --force NODE' "+
			"(for a manager, 'miniswarm node demote NODE' first).",
		"the rotation of the root CA waits for %s", strings.Join(waiting, ", "))}
}

// Versions checks whether all nodes run the same version.
func Versions(reports []doctor.Report) []doctor.Finding {
	nodes := map[string]int{}
	for _, r := range reports {
		nodes[r.Version]++
	}
	if len(nodes) < 2 {
		return nil
	}
	var parts []string
	for v, n := range nodes {
		parts = append(parts, v+" on "+plural.Count(n, "node"))
	}
	slices.Sort(parts)
	return []doctor.Finding{doctor.Bad("versions", "Upgrade all nodes to one version: see docs/operations.md, Upgrading.",
		"the nodes run different versions: %s", strings.Join(parts, ", "))}
}

// Unreported is the finding about a node that is ready but sent no report. A wrong clock may be the reason.
func Unreported(n *cluster.Node, clockAhead time.Duration, err error) doctor.Finding {
	checkThere := "'miniswarm doctor' on " + Name(n) + "."
	if clockAhead.Abs() >= clockWarning {
		f := Clock(Name(n)+"'s", clockAhead)
		f.Says = fmt.Sprintf("%s, and doctor could not check anything else on that node: %v", f.Says, err)
		f.Cure += " Then run " + checkThere
		return f
	}
	return doctor.Bad("nodes", "Run "+checkThere, "%s is ready but sent no report: %v", Name(n), err)
}
