package recovery

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/network/nodenetwork"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// This file has what 'recover --all' does for the services that are pinned to a node by its bridge networks.

// bridgeNodes returns the old nodes whose services on bridges continue on this machine. The others need a machine of
// their own: their data is not restored here, or they would meet another node's services on a bridge of the same name.
func (w *fullBackup) bridgeNodes(snap *cluster.Snapshot) map[string]bool {
	bridges, hasSkippedData := map[string][]string{}, map[string]bool{}
	for s := range snap.Services() {
		node := nodenetwork.NodeOf(&s.Spec.TaskTemplate)
		if node == "" {
			continue
		}
		bridges[node] = append(bridges[node], nodenetwork.Of(&s.Spec.TaskTemplate).Names()...)
		for _, name := range volumeplace.Names(volumeplace.Sample(s, 1), snap.Node(node)) {
			if hasVolume(w.index.Volumes, name, node) && !hasVolume(w.volumes, name, node) {
				hasSkippedData[node] = true
			}
		}
	}
	continues, taken := map[string]bool{}, []string{}
	isTaken := func(name string) bool { return slices.Contains(taken, name) }
	for _, node := range slices.Sorted(maps.Keys(bridges)) {
		if !hasSkippedData[node] && !slices.ContainsFunc(bridges[node], isTaken) {
			continues[node], taken = true, append(taken, bridges[node]...)
		}
	}
	return continues
}

// movePins points the services on the bridges of some old nodes at a new one, also in the specs that a rollback would
// bring back.
func movePins(snap *cluster.Snapshot, from map[string]bool, to string) (changes []cluster.Change) {
	move := func(task *swarm.TaskSpec) bool {
		return from[nodenetwork.NodeOf(task)] && nodenetwork.MovePin(task, to)
	}
	for old := range snap.Services() {
		s := *old
		isMoved := move(&s.Spec.TaskTemplate)
		if s.PreviousSpec != nil {
			s.PreviousSpec = new(*s.PreviousSpec)
			isMoved = move(&s.PreviousSpec.TaskTemplate) || isMoved
		}
		if isMoved {
			changes = append(changes, cluster.UpdateOf(&s))
		}
	}
	for old := range snap.Tasks() {
		if t := *old; move(&t.Spec) {
			changes = append(changes, cluster.UpdateOf(&t))
		}
	}
	for old := range snap.Releases() {
		r, isMoved := *old, false
		r.Services = slices.Clone(r.Services)
		for i := range r.Services {
			isMoved = move(&r.Services[i].TaskTemplate) || isMoved
		}
		if isMoved {
			changes = append(changes, cluster.UpdateOf(&r))
		}
	}
	return changes
}

// missingBridges returns a message for each bridge of the service that is not among the engine's networks.
func missingBridges(
	snap *cluster.Snapshot, s *cluster.Service, self string, drivers map[string]string,
) (whys []string) {
	if nodenetwork.NodeOf(&s.Spec.TaskTemplate) != self {
		return nil
	}
	for _, name := range nodenetwork.Of(&s.Spec.TaskTemplate).Names() {
		if drivers[name] != network.NetworkBridge {
			whys = append(whys, fmt.Sprintf("it starts when this node has the bridge network %s, with its former "+
				"options; %s", name, howToCreate(snap, name, self)))
		}
	}
	return whys
}

// howToCreate gives the same advice for all services on a bridge, because one with a fixed address needs a subnet.
func howToCreate(snap *cluster.Snapshot, bridge, self string) string {
	for s := range snap.Services() {
		task := &s.Spec.TaskTemplate
		if fixed := nodenetwork.Of(task).Addresses[bridge]; fixed != nil && nodenetwork.NodeOf(task) == self {
			return fmt.Sprintf("run 'docker network create --subnet SUBNET %s' with a subnet that contains %s",
				bridge, cmp.Or(fixed.IPv4Address, fixed.IPv6Address))
		}
	}
	return fmt.Sprintf("run 'docker network create %s'", bridge)
}
