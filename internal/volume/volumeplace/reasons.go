package volumeplace

import (
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file builds the messages that explain why a task waits for its volumes, and the hints that go with them.

// maxNamed is how many nodes or volumes a text names.
const maxNamed = 6

// sized returns the name of a volume's node, with the volume's size if that is known.
func sized(snap *cluster.Snapshot, p Place) string {
	n := snap.Node(p.Node)
	if n == nil {
		return nodeName(snap, p.Node) + " (removed)"
	}
	if snap.VolumeMissing(p.Volume, p.Node) {
		return nodeName(snap, p.Node) + " (missing)"
	}
	if v, ok := n.Volume(p.Volume); ok && v.Size != cluster.UnknownSize {
		return nodeName(snap, p.Node) + " (" + humanize.Bytes(v.Size) + ")"
	}
	return nodeName(snap, p.Node)
}

// list joins the first few of the items, sorted.
func list(items []string) string {
	items = slices.Compact(slices.SortedFunc(slices.Values(items), scheduler.CompareNames))
	return humanize.FirstFew(items, maxNamed)
}

func nodesWith(snap *cluster.Snapshot, name string, nodes []string) string {
	var items []string
	for _, id := range nodes {
		items = append(items, sized(snap, Place{name, id}))
	}
	return list(items)
}

func placesText(snap *cluster.Snapshot, places []Place) string {
	var items []string
	for _, p := range places {
		items = append(items, p.Volume+" on "+sized(snap, p))
	}
	return list(items)
}

// ambiguous says that several nodes have a volume of the name.
func (d *decision) ambiguous(name string, nodes []string) string {
	const choose = "choose one with the constraint node.hostname==NODE"
	advice := choose + ", or delete the others and their data with 'miniswarm volume rm --node NODE " + name + "'"
	for _, id := range nodes {
		if n := d.snap.Node(id); n == nil || n.Status.State == swarm.NodeStateDown {
			advice = choose + "; remove none while " + nodeName(d.snap, id) + " is unreachable"
		}
	}
	if i := slices.IndexFunc(nodes, d.mayTurnOutEmpty); i >= 0 {
		advice = "if " + nodeName(d.snap, nodes[i]) + " reports its volume as empty in the next few seconds, " +
			"that one is ignored; otherwise " + advice
	}
	where := nodesWith(d.snap, name, nodes)
	if strings.Contains(where, ", ") { // a machine that has joined again is two nodes, and is named once
		where = "each of " + where
	}
	return statuscode.VolumeUndecided.Text(fmt.Sprintf("there is a volume %s on %s; %s", name, where, advice))
}

// apart says that no node has all of the task's volumes.
func (d *decision) apart(all []Place) string {
	return statuscode.VolumeUndecided.Text("no node has all its volumes: " + placesText(d.snap, all) +
		"; move them to one node with 'miniswarm volume move VOLUME NODE'")
}

// excluded says that the node with the data does not meet the task's constraints.
func (d *decision) excluded(p Place) string {
	advice := d.howToMeet(d.snap.Node(p.Node)) +
		fmt.Sprintf(", or move the data to another node with 'miniswarm volume move %s NODE'", p.Volume)
	// A person may have copied the data by hand, and a move refuses such a target.
	others := slices.DeleteFunc(d.holders(d.snap, p.Volume), func(id string) bool {
		n := d.snap.Node(id)
		return n == nil || !meets(n, d.constraints)
	})
	if len(others) > 0 && !severalReplicas(d.service) {
		advice += "; to continue with the volume of that name on " + nodesWith(d.snap, p.Volume, others) +
			", run 'miniswarm volume move --from-copy --force " + p.Volume + " NODE'"
	}
	return statuscode.VolumeExcluded.Text(sized(d.snap, p), p.Volume, advice)
}

// howToMeet names the first of the task's constraints that the node does not meet, and how to fix that. There must be
// one.
func (d *decision) howToMeet(n *cluster.Node) string {
	all := parsed(&d.task.Spec)
	c := all[slices.IndexFunc(all, func(c scheduler.Constraint) bool { return !c.Matches(n) })]
	if label, ok := strings.CutPrefix(c.Key, "node.labels."); ok && c.Equal {
		return fmt.Sprintf("make it meet %s with 'miniswarm node update --label-add %s=%s %s'", c, label, c.Value,
			nodeName(d.snap, n.ID))
	}
	return fmt.Sprintf("meet or change the constraint %s", c)
}

// howToGiveUp says how a replica starts once the place's node is removed, and with what.
func (ix *Index) howToGiveUp(snap *cluster.Snapshot, s *cluster.Service, p Place) string {
	if strings.Contains(p.Volume, "{{") { // the name depends on the node, so no command can name it
		return "to start on another node, run 'miniswarm service update --stay-with-volumes=false " + s.Spec.Name + "'"
	}
	others, command := ix.alternatives(snap, s, p), giveUpCommand(shortID(p.Node), p.Volume)
	if len(others) == 0 {
		return "to give up the data, run " + command
	}
	return "to continue with the volume of that name on " + nodesWith(snap, p.Volume, others) + ", run " + command
}

// alternatives returns the other nodes with a volume of that name which the service could take.
func (ix *Index) alternatives(snap *cluster.Snapshot, s *cluster.Service, p Place) []string {
	return slices.DeleteFunc(ix.holders(snap, p.Volume), func(id string) bool {
		n := snap.Node(id)
		if n == nil || id == p.Node {
			return true
		}
		if !severalReplicas(s) {
			return false
		}
		// As in [decision.unclaimed], one of several replicas takes only a free volume on a node where it may run.
		return slices.Contains(ix.claimants(snap, p.Volume, id), s.ID) || !meets(n, parsed(&s.Spec.TaskTemplate))
	})
}

// lost says that the node with the data was removed.
func (d *decision) lost(p Place) string {
	advice := d.howToGiveUp(d.snap, d.service, p)
	if restore := failoverCommand(d.snap, p); restore != "" {
		advice = "to recover from its standby copy, run " + restore + "; " + advice
	} else {
		advice = d.backupFirst(d.snap, d.service, p) + advice
	}
	return statuscode.VolumeLost.Text(p.Volume, nodeName(d.snap, p.Node), advice)
}

// FromBackup returns the command that takes a volume from a backup.
func FromBackup(volume string) string {
	return "'miniswarm volume import " + volume + " NODE --from-backup FILE --key-file KEY'"
}

// backupFirst precedes the offer to start without the data. It returns "" if there is other data to go on with.
func (ix *Index) backupFirst(snap *cluster.Snapshot, s *cluster.Service, p Place) string {
	if len(ix.alternatives(snap, s, p)) > 0 {
		return ""
	}
	return "to recover from a backup, run " + FromBackup(p.Volume) + "; "
}

// failoverCommand returns the command that fails over to the newest standby copy of a volume, "" if there is none.
func failoverCommand(snap *cluster.Snapshot, p Place) string {
	var newest cluster.StandbyCopy
	if v := snap.Volume(p.Volume); v != nil {
		for _, c := range v.Copies {
			if v.Follow(c.From) != p.Node {
				continue // a copy of another node's volume of that name
			}
			isOnOtherNode := c.Node != p.Node && snap.Node(c.Node) != nil
			if isOnOtherNode && c.Taken.After(newest.Taken) {
				newest = c
			}
		}
	}
	if newest.Node == "" {
		return ""
	}
	return fmt.Sprintf("'miniswarm volume move --from-copy %s %s'", p.Volume, nodeName(snap, newest.Node))
}
