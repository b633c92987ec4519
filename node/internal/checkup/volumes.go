package checkup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/health/timedcheck"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/volume/volumelist"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/internal/volume/volumereport"
)

// These checks of 'miniswarm doctor' cover volumes. A volume is local to a node, so a volumelist.Entry is one name on
// one node. It is Current if it has the live data, and Outdated if the data has moved to another node. "Unnamed" means
// anonymous volumes. Bad is a warning, and Broken a failure.

const (
	volumesCheck = "volumes"
	// The limits of free space are those of the node's own disks.
	failureFree, warningFree = 64 << 20, 512 << 20
	warningFreeShare         = 0.05
	// maxVolumes is how many volumes a finding names.
	maxVolumes = 5
)

// Volumes finds missing volumes, disks that fill, names that are on several nodes, and standby copies that are not
// renewed. It says nothing about a cluster without volumes.
func Volumes(snap *cluster.Snapshot, l *volumelist.List) []problems.Finding {
	if len(l.Volumes) == 0 {
		return nil
	}
	found := slices.Concat(
		problems.MissingVolumes(snap, l), fullDisks(l), repeatedNames(snap, l), problems.StaleCopies(l))
	for _, node := range slices.Sorted(maps.Keys(l.Omitted)) {
		found = append(found, problems.Warn(volumesCheck,
			"Remove volumes that you no longer need: 'docker volume ls' there.",
			"node %s has %s beyond the %d that it reports; a new service does not find those",
			node, humanize.Count(l.Omitted[node], "unused volume"), volumereport.Limit))
	}
	if problems.Worst(found) == problems.Ok {
		sameName := func(a, b volumelist.Entry) bool { return a.Name == b.Name }
		names := humanize.Count(len(slices.CompactFunc(slices.Clone(l.Volumes), sameName)), "volume")
		found = append(found, problems.Pass(volumesCheck, "%s; no disk is known to be nearly full", names))
	}
	return found
}

// fullDisks has a finding for each disk with volumes and little space.
func fullDisks(l *volumelist.List) (found []problems.Finding) {
	onDisk := map[string][]volumelist.Entry{}
	for _, e := range l.Volumes {
		if d := e.Disk; d.Total > 0 && (d.Free < min(warningFree, d.Total/4) ||
			float64(d.Free) < warningFreeShare*float64(d.Total)) {
			key := fmt.Sprint(e.Node, e.NodeID, d.Total)
			onDisk[key] = append(onDisk[key], e)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(onDisk)) {
		entries := onDisk[key]
		slices.SortStableFunc(entries, func(a, b volumelist.Entry) int { return cmp.Compare(b.Size, a.Size) })
		largest, report := entries[0], problems.Warn
		if largest.Disk.Free < failureFree {
			report = problems.Fail
		}
		hint := fmt.Sprintf("Free space on %s or enlarge the disk, or run 'miniswarm volume move %s NODE'.",
			largest.Node, largest.Name)
		outdated := func(e volumelist.Entry) bool { // unless it may be the last copy
			return e.MovedTo != "" && !slices.ContainsFunc(l.Volumes, func(o volumelist.Entry) bool {
				return o.Name == e.Name && o.State == volumelist.Current && (o.Unreachable() || o.Gone)
			})
		}
		if i := slices.IndexFunc(entries, outdated); i >= 0 {
			hint = fmt.Sprintf("Enlarge the disk, or run 'miniswarm volume rm --outdated %s --node %s'. That deletes the "+
				"data from before its move, including any writes that a failover left behind.", entries[i].Name, largest.Node)
		}
		found = append(found, report(volumesCheck, hint, "a disk of %s has %s free of %s; it holds %s", largest.Node,
			volumelist.Bytes(largest.Disk.Free), volumelist.Bytes(largest.Disk.Total),
			someOf(entries, func(e volumelist.Entry) string { return "volume " + e.Name + " (" + e.SizeText() + ")" })))
	}
	return found
}

func someOf(entries []volumelist.Entry, text func(volumelist.Entry) string) string {
	var parts []string
	for _, e := range entries[:min(len(entries), maxVolumes)] {
		parts = append(parts, text(e))
	}
	if rest := len(entries) - maxVolumes; rest > 0 {
		parts = append(parts, fmt.Sprintf("and %d more", rest))
	}
	return strings.Join(parts, ", ")
}

// repeatedNames reports each volume name that has current data on several nodes, unless that is plainly intended.
func repeatedNames(snap *cluster.Snapshot, l *volumelist.List) (found []problems.Finding) {
	byName := map[string][]volumelist.Entry{}
	for _, e := range l.Volumes {
		if e.State == volumelist.Current && !e.Gone {
			byName[e.Name] = append(byName[e.Name], e)
		}
	}
	var unused []volumelist.Entry
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		entries := byName[name]
		if len(entries) < 2 || intended(snap, entries) || volumeplace.IsDataSet(snap, name) {
			continue
		}
		switch away := slices.IndexFunc(entries, volumelist.Entry.Unreachable); {
		case !slices.ContainsFunc(entries, func(e volumelist.Entry) bool { return len(e.Users()) > 0 }):
			unused = append(unused, entries[0])
		case away >= 0:
			found = append(found, problems.Warn(volumesCheck, fmt.Sprintf("Remove none of them while %s is unreachable: "+
				"another may be newer, or all that is left.", entries[away].Node),
				"volume %s is listed on %d nodes: %s", name, len(entries), someOf(entries, placeText)))
		default:
			found = append(found, problems.Warn(volumesCheck, fmt.Sprintf("Find out which data is right, and delete the "+
				"other with all that was written to it: 'miniswarm volume rm --node NODE %s'. "+
				"If both are needed, give them different names.", name),
				"volume %s is on %d nodes, each with its own data: %s", name, len(entries), someOf(entries, placeText)))
		}
	}
	if len(unused) > 0 {
		found = append(found, problems.Note(volumesCheck, "unused, and on several nodes with different data: %s; "+
			"see 'miniswarm volume ls'", someOf(unused, func(e volumelist.Entry) string { return "volume " + e.Name })))
	}
	return found
}

func placeText(e volumelist.Entry) string {
	if users := e.Users(); len(users) > 0 {
		return fmt.Sprintf("%s (%s, used by %s)", e.Node, e.SizeText(), strings.Join(users, " and "))
	}
	return fmt.Sprintf("%s (%s)", e.Node, e.SizeText())
}

// intended reports whether the services explain why several nodes have a name: one of them runs on several nodes or is
// not pinned to its volumes, or each node's volume belongs to containers or to services that a constraint has put
// there.
func intended(snap *cluster.Snapshot, entries []volumelist.Entry) bool {
	placed := true
	for _, e := range entries {
		placed = placed && len(e.Users()) > 0
		for _, user := range e.Services {
			spec := snap.Service(user.ID).Spec
			r, p := spec.Mode.Replicated, spec.TaskTemplate.Placement
			if spec.Mode.Global != nil || spec.Mode.GlobalJob != nil ||
				r != nil && r.Replicas != nil && *r.Replicas > 1 || !settings.StayWithVolumes.Bool(spec.Labels) {
				return true
			}
			placed = placed && p != nil && len(p.Constraints) > 0
		}
	}
	return placed
}

// AskForUnnamed returns a node's anonymous volumes that hold data. An unreachable node has its own finding.
func AskForUnnamed(ctx context.Context, dial volumereport.Dial, id string) (_ []volumereport.Unnamed, timedOut bool) {
	ctx, cancel := context.WithTimeout(ctx, timedcheck.ResponseLimit)
	defer cancel()
	if a, err := volumereport.Ask(ctx, dial, id, volumereport.Query{Unnamed: true}); err == nil {
		return a.Unnamed, a.Incomplete
	}
	return nil, ctx.Err() != nil
}

// UncheckedVolumes names the nodes that did not describe all their volumes in time: those in slow, and those that the
// list marks as unresponsive. It is only a note, because a healthy node with many files can exceed these short limits.
func UncheckedVolumes(list *volumelist.List, slow []string) []problems.Finding {
	nodes := slices.Clone(slow)
	for _, e := range list.Volumes {
		if e.Doubt == volumelist.NoResponse {
			nodes = append(nodes, e.Node)
		}
	}
	if len(nodes) == 0 {
		return nil
	}
	slices.Sort(nodes)
	f := problems.Note("volumes", "some volumes on %s were not checked: no response in time",
		listSome(slices.Compact(nodes)))
	f.TimedOut = true
	return []problems.Finding{f}
}
