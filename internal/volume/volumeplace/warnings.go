package volumeplace

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
)

// This file builds the warnings about local volumes in the response to a service's creation or update. It runs the
// placement rules of decide.go on each replica's next task, to predict which will wait or start without their data. A
// [Place] is a volume on a node.

// maxSlots is how many replicas of a service the warnings look at.
const maxSlots = 1000

// Warnings returns what a person must know about volumes when a service is created or changed. snap is the cluster
// before the change, and old is nil for a new service.
func Warnings(snap *cluster.Snapshot, old, s *cluster.Service) []string {
	warnings := changedOptions(snap, old, s)
	warnings = append(warnings, unpinned(snap, old, s)...)
	warnings = append(warnings, scaledDown(snap, old, s)...)
	if First(s.Spec.TaskTemplate.ContainerSpec) == "" {
		if old != nil && Pinned(snap, old) {
			return append(warnings, predict(snap, s)...)
		}
		return warnings
	}
	warnings = append(warnings, twoWriters(old, s)...)
	switch {
	case Stays(s):
		warnings = append(warnings, furtherReplicas(snap, old, s)...)
		return append(warnings, predict(snap, s)...)
	case isGlobal(&s.Spec):
		return warnings
	case old == nil || Stays(old): // this request turns stay-with-volumes off
		return append(warnings, setFree(snap, s)...)
	}
	return warnings
}

// slots returns the slots of a service's replicas after a change. One slot stands for a job.
func slots(snap *cluster.Snapshot, s *cluster.Service) (nums []int) {
	r := s.Spec.Mode.Replicated
	if r == nil {
		return []int{0}
	}
	want := int(min(*cmp.Or(r.Replicas, new(uint64(1))), maxSlots))
	for t := range snap.TasksOfService(s.ID) { // in the order of their slots
		if t.Wanted() && len(nums) < want && !slices.Contains(nums, t.Slot) {
			nums = append(nums, t.Slot)
		}
	}
	if len(nums) == 0 && want > 0 {
		nums = append(nums, SingleSlot(snap, s))
	}
	for num := 1; len(nums) < want; num++ {
		if !slices.Contains(nums, num) {
			nums = append(nums, num)
		}
	}
	return nums
}

func replicaName(s *cluster.Service, slot int) string {
	if s.Spec.Mode.Replicated == nil {
		return s.Spec.Name
	}
	return fmt.Sprintf("%s.%d", s.Spec.Name, slot)
}

// predict says which replicas will wait because of their volumes, and which will start without their data.
func predict(snap *cluster.Snapshot, s *cluster.Service) (warnings []string) {
	ix := IndexOf(snap)
	replicas := make(map[string][]string) // by text
	var told []Place
	for _, num := range slots(snap, s) {
		t, slot := Next(snap, s, num), slices.Collect(snap.TasksOfSlot(s.ID, num))
		v := ix.byVolumes(snap, s, t)
		vanished := ix.vanished(snap, s, t, slot, v)
		if v.Node != "" && s.Spec.Mode.Replicated != nil {
			ix.Assume(t, v.Node, false)
		}
		left := slices.DeleteFunc(v.Left, func(p Place) bool { return slices.Contains(told, p) })
		told = append(told, left...)
		text := ""
		switch {
		case v.Cause == cluster.CauseVolumeMoving:
		case v.Wait != "":
			text = "will not start: " + v.Wait
		case vanished != "":
			text = vanished
		case len(left) > 0:
			text = fmt.Sprintf("starts %s, not with the data of volume %s; to use that, add the constraint node.hostname==%s",
				with(snap, v), placesText(snap, left), nodeName(snap, left[0].Node))
		case v.Node != "" && !takesTasks(snap.Node(v.Node)):
			text = "can start only on node " + sized(snap, Place{v.Volume, v.Node}) + ", which has its volume " +
				v.Volume + " and is not accepting tasks; " + howToStart(snap, Place{v.Volume, v.Node})
		}
		if text != "" {
			replicas[text] = append(replicas[text], replicaName(s, num))
		}
	}
	for text, names := range replicas {
		warnings = append(warnings, list(names)+" "+text)
	}
	return fewOf(warnings)
}

// fewOf sorts warnings, and replaces the last ones of many by their number.
func fewOf(warnings []string) []string {
	slices.Sort(warnings)
	if more := len(warnings) - maxNamed; more > 1 {
		return append(warnings[:maxNamed], fmt.Sprintf("there are %d more warnings like these; "+
			"'miniswarm volume ls' shows where the volumes are", more))
	}
	return warnings
}

// with says what a task finds on its node in place of its data.
func with(snap *cluster.Snapshot, v Destination) string {
	if v.Node == "" {
		return "with an empty volume"
	}
	return "with the volume " + placesText(snap, []Place{{v.Volume, v.Node}})
}

// setFree names the data that a service may leave behind because it no longer stays with its volumes.
func setFree(snap *cluster.Snapshot, s *cluster.Service) []string {
	ix := IndexOf(snap)
	var places []Place
	for _, num := range slots(snap, s) {
		for _, name := range Names(Sample(s, num), nil) {
			if slices.ContainsFunc(places, func(p Place) bool { return p.Volume == name }) {
				continue
			}
			for _, id := range ix.holders(snap, name) {
				places = append(places, Place{name, id})
			}
		}
	}
	if len(places) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("with stay-with-volumes=false, %s can start on any node, without the data of volume "+
		"%s; to move the data instead, leave the setting on and run 'miniswarm volume move %s NODE'",
		s.Spec.Name, placesText(snap, places), places[0].Volume)}
}

func startsFirst(s *cluster.Service) bool {
	return s != nil && s.Spec.UpdateConfig != nil && s.Spec.UpdateConfig.Order == swarm.UpdateOrderStartFirst
}

// twoWriters warns of start-first on a volume, when it is set and whenever it replaces tasks.
func twoWriters(old, s *cluster.Service) []string {
	if !startsFirst(s) || isJob(&s.Spec) {
		return nil
	}
	if startsFirst(old) && reflect.DeepEqual(old.Spec.TaskTemplate, s.Spec.TaskTemplate) {
		return nil // the order is not new, and no task is replaced
	}
	for _, m := range s.Spec.TaskTemplate.ContainerSpec.Mounts {
		if IsLocal(m) && !m.ReadOnly {
			return []string{fmt.Sprintf("with start-first, the old and the new container of %s write to volume %s at "+
				"the same time during an update; unless the program is made for that, use the update order stop-first",
				s.Spec.Name, m.Source)}
		}
	}
	return nil
}

// driverOptions returns the options with which a node creates a volume that it lacks.
func driverOptions(m mount.Mount) map[string]string {
	if m.VolumeOptions == nil || m.VolumeOptions.DriverConfig == nil {
		return nil
	}
	return m.VolumeOptions.DriverConfig.Options
}

// changedOptions says that the volumes which exist do not get the new options of their driver.
func changedOptions(snap *cluster.Snapshot, old, s *cluster.Service) (warnings []string) {
	if old == nil || old.Spec.TaskTemplate.ContainerSpec == nil || s.Spec.TaskTemplate.ContainerSpec == nil {
		return nil
	}
	for _, m := range s.Spec.TaskTemplate.ContainerSpec.Mounts {
		changed := func(was mount.Mount) bool {
			return was.Type == m.Type && was.Source == m.Source && !maps.Equal(driverOptions(was), driverOptions(m))
		}
		if m.Type != mount.TypeVolume || ofOneTask(m) ||
			!slices.ContainsFunc(old.Spec.TaskTemplate.ContainerSpec.Mounts, changed) {
			continue
		}
		var nodes []string
		for t := range snap.TasksOfService(s.ID) {
			if snap.Node(t.NodeID) != nil {
				nodes = append(nodes, nodeName(snap, t.NodeID))
			}
		}
		if len(nodes) > 0 {
			warnings = append(warnings, fmt.Sprintf("volume %s keeps its old driver options on %s, "+
				"because they apply only when a node creates it; to apply the new ones, give the volume a new name, "+
				"or remove the service and run 'docker volume rm %[1]s' there, "+
				"which deletes what the volume has on the node's disk",
				m.Source, list(nodes)))
		}
	}
	return warnings
}

// Waits reports whether the error of a task says that the task waits because of its volumes.
func Waits(err string) bool {
	return statuscode.First(err, statuscode.WaitsForVolume, statuscode.VolumeMoving, statuscode.VolumeUndecided,
		statuscode.VolumeLost) != nil
}
