package volumeplace

import (
	"maps"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// A replica waits for its data until a command names that data: 'volume rm' gives it up, and an import or a failover
// replaces it. This file has what replicas wait for in vain, and what they remember of 'volume rm'.

// labelGivenUp has the volumes on a task's home that were given up, each as NODE/VOLUME and a space.
const labelGivenUp = "miniswarm.given-up"

func (p Place) key() string { return p.Node + "/" + p.Volume }

// gaveUp reports whether the user has given up all data that the task's slot had.
func gaveUp(t *cluster.Task) bool {
	node, ok := t.Labels[cluster.LabelVolumeNode]
	return ok && node == ""
}

// gaveUpVolume reports whether the user has given up one volume on the task's home.
func gaveUpVolume(t *cluster.Task, name string) bool {
	list := t.Labels[labelGivenUp]
	return list != "" && slices.Contains(strings.Fields(list), Place{name, Home(t)}.key())
}

// awaitedBy returns the volumes for which a task waits on its home.
func awaitedBy(snap *cluster.Snapshot, s *cluster.Service, t *cluster.Task) []string {
	return slices.DeleteFunc(Pins(snap, s, t), func(name string) bool {
		n := snap.Node(snap.Volume(name).Follow(Home(t)))
		wasNeverThere := n != nil && n.LacksVolume(name) && !slices.Contains(snap.VolumeNodes(name), n.ID)
		return wasNeverThere || gaveUpVolume(t, name)
	})
}

// givenUpLabels returns the labels for a task that follows t in its slot, if some data of t was given up.
func givenUpLabels(snap *cluster.Snapshot, s *cluster.Service, t *cluster.Task) map[string]string {
	switch {
	case t.Labels[labelGivenUp] == "" || Home(t) == "":
		return nil
	case len(awaitedBy(snap, s, t)) == 0:
		return map[string]string{cluster.LabelVolumeNode: ""}
	}
	return map[string]string{cluster.LabelVolumeNode: Home(t), labelGivenUp: t.Labels[labelGivenUp]}
}

// WithoutGivenUp returns the labels of a task that gets a node. What it writes there was not given up.
func WithoutGivenUp(labels map[string]string) map[string]string {
	if labels[labelGivenUp] != "" {
		labels = maps.Clone(labels)
		delete(labels, labelGivenUp)
	}
	return labels
}

// GiveUp returns the changes after which no replica waits for the data of a place.
func GiveUp(snap *cluster.Snapshot, p Place) (changes []cluster.Change) {
	for t := range snap.Tasks() {
		home, s := Home(t), snap.Service(t.ServiceID)
		if home == "" && t.Wanted() && lacksData(t) { // a new replica that has found a copy of the volume
			home = p.Node
		}
		if home == "" || s == nil || snap.Volume(p.Volume).Follow(home) != p.Node ||
			!slices.Contains(Names(t, snap.Node(home)), p.Volume) {
			continue
		}
		next := *t
		next.Labels = maps.Collect(maps.All(t.Labels))
		next.Labels[labelGivenUp] += Place{p.Volume, home}.key() + " "
		if t.NodeID == "" {
			next.Labels[cluster.LabelVolumeNode] = home
			maps.Copy(next.Labels, givenUpLabels(snap, s, &next))
		}
		changes = append(changes, cluster.UpdateOf(&next))
	}
	return changes
}

// Lost returns the volumes on removed nodes that replicas wait for, or would wait for at their next start.
func Lost(snap *cluster.Snapshot) (places []Place) {
	for s := range snap.Services() {
		if !mayHaveLostData(snap, s) || !Stays(s) && !replicadata.Waits(snap, s) {
			continue
		}
		nums := slots(snap, s)
		if len(nums) == 0 {
			nums = []int{SingleSlot(snap, s)}
		}
		if isJob(&s.Spec) {
			nums = nil
			for t := range snap.TasksOfService(s.ID) {
				nums = append(nums, t.Slot)
			}
		}
		for _, num := range slices.Compact(nums) {
			t := Record(slices.Collect(snap.TasksOfSlot(s.ID, num)))
			if t == nil || gaveUp(t) && t.NodeID == "" || snap.Node(Home(t)) != nil {
				continue
			}
			for _, name := range awaitedBy(snap, s, t) {
				nodes := []string{snap.Volume(name).Follow(Home(t))}
				if Home(t) == "" {
					nodes = snap.Volume(name).Originals()
				}
				for _, id := range nodes {
					if p := (Place{name, id}); snap.Node(id) == nil && !slices.Contains(places, p) {
						places = append(places, p)
					}
				}
			}
		}
	}
	return places
}

// mayHaveLostData is a quick test that most services fail.
func mayHaveLostData(snap *cluster.Snapshot, s *cluster.Service) bool {
	for t := range snap.TasksOfService(s.ID) {
		if HasVolumes(t) && snap.Node(Home(t)) == nil {
			return true
		}
	}
	return false
}

// GiveUpCommand returns the command that lets a replica start without the data of a place.
func GiveUpCommand(snap *cluster.Snapshot, p Place) string {
	return giveUpCommand(nodeName(snap, p.Node), p.Volume)
}

func giveUpCommand(node, volume string) string {
	return "'miniswarm volume rm --force --node " + node + " " + volume + "'"
}
