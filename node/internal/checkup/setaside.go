package checkup

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/transfer/volumetransfer"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/volumelist"
)

// SetAside says how much data no replica uses any more, how to return to it, and how to delete it.
func SetAside(snap *cluster.Snapshot, l *volumelist.List) (found []problems.Finding) {
	const howToReturn = "To return to one whose name is not in use, declare it in the Compose file with 'name: NAME' " +
		"and 'external: true', and mount it at its old path. To get its files, run 'miniswarm volume export NAME " +
		"--node NODE -o FILE'. To delete it with the writes that only it has, run 'miniswarm volume rm --node NODE NAME'."
	var all, missed, paths []volumelist.Entry
	var total int64
	for _, e := range l.Volumes {
		isReplaced := e.Labels[replicadata.LabelSetAside] != "" && len(e.Users()) == 0
		switch isUsersPath := e.Options["device"] != "" && e.HostDirectory() == ""; {
		case e.State == volumelist.Outdated && isUsersPath:
			paths = append(paths, volumelist.Entry{Name: e.Options["device"], Node: e.Node})
		case e.State == volumelist.Outdated, isReplaced:
			all, total = append(all, e), total+max(e.Size, 0)
		}
		for _, path := range e.Replaced {
			paths = append(paths, volumelist.Entry{Name: path, Node: e.Node})
		}
		if isMissed(snap, e) {
			missed = append(missed, e)
		}
	}
	slices.SortStableFunc(all, func(a, b volumelist.Entry) int { return cmp.Compare(b.Size, a.Size) })
	text := func(e volumelist.Entry) string {
		if e.Expires.IsZero() {
			return fmt.Sprintf("%s on %s (%s)", e.Name, e.Node, e.SizeText())
		}
		return fmt.Sprintf("%s on %s (%s, %s)", e.Name, e.Node, e.SizeText(), e.ExpiryText(l.Time))
	}
	if len(missed) > 0 {
		found = append(found, problems.Warn(volumesCheck, howToReturn,
			"replicas no longer use their earlier data, which is in these outdated volumes: %s", someOf(missed, text)))
	}
	if len(all) > len(missed) {
		found = append(found, problems.Note(volumesCheck, "about %s is set aside in unused volumes: %s. %s",
			volumelist.Bytes(total), someOf(all, text), howToReturn))
	}
	if len(paths) > 0 {
		found = append(found, problems.Note(volumesCheck, "moves or imports have left earlier files in host paths: %s. "+
			"They may have writes of their own, and stay until you delete them there; 'du -sh PATH' shows their size.",
			someOf(paths, func(e volumelist.Entry) string { return e.Name + " on " + e.Node })))
	}
	return found
}

// isMissed reports whether a service continues without what may have been its only replica's data.
func isMissed(snap *cluster.Snapshot, e volumelist.Entry) bool {
	owner, _ := replicadata.Parse(e.Name)
	if !e.LeftBehind || replicadata.IsPrevious(e.Name) || owner.In(snap) == nil {
		return false
	}
	_, isDecided := cmp.Or(snap.Volume(e.Name), &cluster.Volume{}).Expires[e.NodeID]
	isObvious := replicadata.IsSingle(owner.In(snap)) && owner.Slot == 1
	return e.Expires.IsZero() && (isDecided || isObvious)
}

// EarlyExpiries has an alert for each node that has lost outdated volumes to a full disk.
func EarlyExpiries(snap *cluster.Snapshot, all []volumetransfer.EarlyExpiry) (found []problems.Finding) {
	byNode := make(map[string][]volumelist.Entry)
	for _, e := range all {
		byNode[e.Node] = append(byNode[e.Node], volumelist.Entry{Name: e.Name, Size: e.Size})
	}
	text := func(e volumelist.Entry) string { return e.Name + " (" + e.SizeText() + ")" }
	for _, node := range slices.Sorted(maps.Keys(byNode)) {
		found = append(found, problems.Warn(volumesCheck,
			"Free space there or enlarge the disk, or more will be deleted. This warning ends after a day.",
			"the disk of %s was nearly full, so outdated volumes were deleted before their 7 days had passed: %s",
			snap.NodeName(node), someOf(byNode[node], text)).About("expired/"+node).At(node))
	}
	return found
}
