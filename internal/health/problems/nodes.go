package problems

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// This file reports nodes that are down or unreachable, each with a hint. A finding's subject identifies what has
// failed, so that several findings about one node count as one problem (finding.go).

// StartMachine is the hint for an unreachable node.
const StartMachine = "Start that machine, or run 'miniswarm start' on it."

// NodeSubject returns the subject of all findings that say that a node is out of service.
func NodeSubject(id string) string { return "node/" + id }

// Reference returns the argument for a command about a node: its name, or its id if another node has the same name,
// like a machine that left and joined again.
func Reference(snap *cluster.Snapshot, n *cluster.Node) string {
	name := n.Name()
	for other := range snap.Nodes() {
		if other.ID != n.ID && other.Name() == name {
			return n.ID
		}
	}
	return name
}

func removeNode(ref string) string { return "'miniswarm node rm --force " + ref + "'" }

// Nodes checks which nodes are ready.
func Nodes(snap *cluster.Snapshot) []Finding {
	const check = "nodes"
	var out []Finding
	ready, unavailable := 0, 0
	for n := range snap.Nodes() {
		ref := Reference(snap, n)
		removeDown := "'miniswarm node rm " + ref + "'"
		if n.Spec.Role == swarm.NodeRoleManager {
			removeDown = removeManager(ref)
		}
		switch {
		case n.EngineGone():
			out = append(out, Fail(check, "On that node, run 'systemctl start docker'; if the engine hangs, "+
				"'systemctl restart docker'.", "%s is %s: its Docker Engine is not responding, so it gets no new tasks",
				n.Name(), n.State()).About(NodeSubject(n.ID)).At(n.ID))
		case n.Status.State == swarm.NodeStateReady:
			ready++
		case volumeplace.Successor(snap, n.ID) != nil:
			remove := removeNode(ref)
			if n.Spec.Role == swarm.NodeRoleManager {
				remove = removeManager(ref)
			}
			out = append(out, Fail(check,
				"If that is the same machine, run "+remove+"."+volumeplace.LossAdvice(snap, n),
				"%s (%s) is %s, and a new node has its host name and address", n.Name(), n.Status.Addr, n.Status.State,
			).About(NodeSubject(n.ID)).At(n.ID))
		case n.Status.Message == cluster.NodeLeftMessage:
			out = append(out, Warn(check, "Run "+removeDown+"."+volumeplace.LossAdvice(snap, n),
				"%s has left the cluster", n.Name()))
		case n.Spec.Availability == swarm.NodeAvailabilityDrain:
			out = append(out, Warn(check, "If it will not come back, run "+removeDown+"."+volumeplace.LossAdvice(snap, n),
				"%s is drained and %s: %s", n.Name(), n.Status.State, n.Status.Message))
		default:
			start, remove := StartMachine, removeNode(ref)
			if n.Spec.Role == swarm.NodeRoleManager {
				start, remove = startManager(snap), removeManager(ref)
			}
			out = append(out, Fail(check,
				fmt.Sprintf("1. %s 2. Make sure that it reaches the managers. 3. If the machine is lost, run %s.",
					start, remove)+volumeplace.LossAdvice(snap, n),
				"%s (%s) is %s: %s", n.Name(), n.Status.Addr, n.Status.State, n.Status.Message).
				About(NodeSubject(n.ID)).At(n.ID))
		}
		if n.Spec.Availability != swarm.NodeAvailabilityActive {
			unavailable++
		}
	}
	says := fmt.Sprintf("%d of %s ready", ready, humanize.Count(snap.Len(cluster.KindNode), "node"))
	if unavailable > 0 {
		says += fmt.Sprintf(", %d paused or drained", unavailable)
	}
	return append(append(out, sharedNames(snap)...), Pass(check, "%s", says))
}

// sharedNames finds ready nodes with the same host name, as machines from one template have.
func sharedNames(snap *cluster.Snapshot) (out []Finding) {
	addresses := make(map[string][]string)
	for n := range snap.Nodes() {
		if n.Status.State == swarm.NodeStateReady {
			addresses[n.Name()] = append(addresses[n.Name()], n.Status.Addr)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(addresses)) {
		if all := addresses[name]; len(all) > 1 {
			slices.Sort(all)
			out = append(out, Warn("nodes", "Rename all but one with 'hostnamectl set-hostname NAME'.",
				"%d nodes are named %s (%s), so messages and node.hostname constraints cannot tell them apart",
				len(all), name, strings.Join(all, ", ")))
		}
	}
	return out
}

// startManager is the hint for an unreachable manager. After a restart it may be locked, which only the manager itself
// knows.
func startManager(snap *cluster.Snapshot) string {
	if c := snap.Cluster(); c != nil && c.Spec.EncryptionConfig.AutoLockManagers {
		return StartMachine + " If it already runs, the manager may be locked: run 'miniswarm unlock' there."
	}
	return StartMachine
}

func removeManager(ref string) string {
	return "'miniswarm node demote " + ref + "' and " + removeNode(ref)
}

// UnreachableManager is the finding about a manager that the leader cannot reach at an address.
func UnreachableManager(snap *cluster.Snapshot, id, addr string) Finding {
	name, ref := id, id
	if n := snap.Node(id); n != nil {
		name, ref = n.Name(), Reference(snap, n)
	}
	return Fail("quorum",
		fmt.Sprintf("1. %s 2. Open %s (TCP) between the managers. "+
			"3. If the machine is lost, run %s, then add another manager.", startManager(snap), addr, removeManager(ref)),
		"the leader has lost contact with manager %s (%s)", name, addr).About(NodeSubject(id)).At(id)
}
