package volumeplace

import (
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/network/nodenetwork"
)

// This file builds the warnings about replicas that lose access to their local volumes when a node is drained,
// relabeled or removed. A [Place] is a volume on a node.

// dependent is a volume of a node, with the replicas and jobs of one service that can run only there.
type dependent struct {
	Place
	service  *cluster.Service
	replicas []string
}

// dependents returns what can run only on the node because of its volumes. It looks at the services that have volumes.
func dependents(snap *cluster.Snapshot, n *cluster.Node) (all []dependent) {
	var ix *Index
	for s := range snap.Services() {
		if !Pinned(snap, s) {
			continue
		}
		add := func(name string, slot int) {
			i := slices.IndexFunc(all, func(d dependent) bool { return d.service == s && d.Volume == name })
			if i < 0 {
				i, all = len(all), append(all, dependent{Place: Place{name, n.ID}, service: s})
			}
			all[i].replicas = append(all[i].replicas, replicaName(s, slot))
		}
		for t := range snap.TasksOfService(s.ID) {
			if !mayNeedNode(t, n.ID) {
				continue
			}
			if t.NodeID == "" {
				if ix == nil {
					ix = IndexOf(snap)
				}
				if ix.byVolumes(snap, s, t).Node != n.ID {
					continue
				}
			}
			for _, v := range volumesOf(t, n) {
				if v.pins(snap, s, t) && !snap.Volume(v.name).OutdatedOn(n.ID) {
					add(v.name, t.Slot)
				}
			}
		}
		if s.Spec.Labels[cluster.LabelSchedule] != "" { // its next run
			for _, name := range Names(Sample(s, 0), n) {
				if nodes := snap.VolumeNodes(name); len(nodes) == 1 && nodes[0] == n.ID {
					add(name, 0)
				}
			}
		}
	}
	return all
}

// mayNeedNode reports whether the task is still meant to run, and is assigned to the node or to none yet.
func mayNeedNode(t *cluster.Task, node string) bool {
	if !t.Wanted() {
		return false
	}
	if t.Status.State == swarm.TaskStateComplete && t.JobIteration != nil {
		return false // a job's task that has done its work
	}
	return t.NodeID == "" || t.NodeID == node
}

// DirectoryOf returns the host directory behind a service's volume, "" for other volumes.
func DirectoryOf(s *cluster.Service, volume string) string {
	if c := s.Spec.TaskTemplate.ContainerSpec; c != nil {
		if i := slices.IndexFunc(c.Mounts, func(m mount.Mount) bool { return m.Source == volume }); i >= 0 {
			return cluster.CreatedFolder(c.Mounts[i])
		}
	}
	return ""
}

// howToStart says how a replica comes to run whose volume is on a node that takes no tasks.
func howToStart(snap *cluster.Snapshot, p Place) string {
	if !isOnlyOffline(snap.Node(p.Node)) {
		return howToKeep(snap, p)
	}
	const start = "start that machine, and the replica starts automatically"
	if failoverCommand(snap, p) == "" {
		return start
	}
	return start + "; " + howToKeep(snap, p)
}

// isOnlyOffline reports whether a node is not ready, and would take tasks if it were. n may be nil.
func isOnlyOffline(n *cluster.Node) bool {
	return n != nil && n.Status.State != swarm.NodeStateReady && n.Spec.Availability == swarm.NodeAvailabilityActive
}

// howToKeep says how the data of a service's volume gets to another node.
func howToKeep(snap *cluster.Snapshot, p Place) string {
	move := "'miniswarm volume move " + p.Volume + " NODE'"
	switch n, restore := snap.Node(p.Node), failoverCommand(snap, p); {
	case n != nil && n.Status.State == swarm.NodeStateReady:
		return "to move the data to another node, run " + move
	case restore != "":
		return "if the machine is lost, recover from the standby copy with " + restore
	}
	return "there is no standby copy, so to keep the data, start that machine and run " + move +
		"; if the machine is lost, recover from a backup with " + FromBackup(p.Volume)
}

// NodeWarnings returns what a person must know about volumes before a node gets a new spec, or is removed if spec is
// nil. For a node that is drained, it names the stranded replicas also if the node was drained before.
func NodeWarnings(snap *cluster.Snapshot, n *cluster.Node, spec *swarm.NodeSpec) (warnings []string) {
	stranded := nodenetwork.Stranded(snap, n.ID, nodeName(snap, n.ID))
	if spec == nil {
		return slices.Concat(removalWarnings(snap, n), fewOf(pathWarnings(snap, n.ID)), fewOf(stranded))
	}
	if spec.Availability == swarm.NodeAvailabilityDrain {
		warnings = slices.Concat(pathWarnings(snap, n.ID), failingOver(snap, n), stranded)
	}
	next := *n
	next.Spec, next.Role = *spec, spec.Role
	for _, d := range dependents(snap, n) {
		head := fmt.Sprintf("%s cannot run: its volume %s is on %s, which ", list(d.replicas), d.Volume,
			sized(snap, d.Place))
		switch constraints := parsed(&d.service.Spec.TaskTemplate); {
		case spec.Availability == swarm.NodeAvailabilityDrain:
			text := head + "is drained; " + howToKeep(snap, d.Place)
			if n.Status.State == swarm.NodeStateReady {
				text += ", or drain with --move-volumes"
			}
			warnings = append(warnings, text)
		case meets(n, constraints) && !meets(&next, constraints):
			warnings = append(warnings,
				head+"no longer meets the service's constraints; "+howToKeep(snap, d.Place))
		}
	}
	slices.Sort(warnings)
	return warnings // all of them: replicas that only wait must not hide one that leaves its data behind
}

func removalWarnings(snap *cluster.Snapshot, n *cluster.Node) (warnings []string) {
	needed, ix := dependents(snap, n), IndexOf(snap)
	for _, d := range needed {
		keep := "the data stays on that machine's disk, and 'miniswarm volume move " + d.Volume +
			" NODE' can move it only while the machine runs in the cluster"
		if restore := failoverCommand(snap, d.Place); restore != "" {
			keep = "to recover from the standby copy, run " + restore
		} else {
			keep += "; to recover from a backup, run " + FromBackup(d.Volume)
		}
		warnings = append(warnings, fmt.Sprintf("%s waits for the data of its volume %s; %s; "+
			"%s after the removal; if you remove the service and deploy it again, it may not wait",
			list(d.replicas), placesText(snap, []Place{d.Place}), keep, ix.howToGiveUp(snap, d.service, d.Place)))
	}
	warnings = fewOf(warnings)
	var forgotten []string
	for _, v := range n.Volumes() {
		if !snap.Volume(v.Name).OutdatedOn(n.ID) &&
			!slices.ContainsFunc(needed, func(d dependent) bool { return d.Volume == v.Name }) {
			forgotten = append(forgotten, v.Name)
		}
	}
	if len(forgotten) > 0 {
		warnings = append(warnings, fmt.Sprintf("without node %s, the cluster forgets the volumes that stay on its disk, "+
			"and a service that mounts one starts without that data: %s", nodeName(snap, n.ID), list(forgotten)))
	}
	return warnings
}

// LossAdvice returns sentences about the volumes of a node that may be lost, "" if no replica needs them.
func LossAdvice(snap *cluster.Snapshot, n *cluster.Node) (advice string) {
	needed := dependents(snap, n)
	if len(needed) == 0 {
		return ""
	}
	var sentences []string
	ix := IndexOf(snap)
	for _, d := range needed {
		sentences = append(sentences, fmt.Sprintf("%s waits for its volume %s, also after the node's removal: %s; %s",
			list(d.replicas), placesText(snap, []Place{d.Place}), howToKeep(snap, d.Place),
			ix.howToGiveUp(snap, d.service, d.Place)))
	}
	for _, s := range fewOf(sentences) {
		advice += " Note: " + s + "."
	}
	return advice
}
