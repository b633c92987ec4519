package volumetransfer

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/network/nodenetwork"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file finds the users of a node's volumes: the replicas and jobs that a move must stop and take along. It also
// determines which volumes must move together, and whether their users fit on the target.

// user is a replica or job that has data on a node.
type user struct {
	service *cluster.Service
	// task is the task that the service would create in the slot now.
	task    *cluster.Task
	volumes []string
	// ofGroup has those of the volumes that only other members of its placement group mount.
	ofGroup []string
	// pinnedBy is a directory of the node that keeps its group there, or empty.
	pinnedBy string
	// active is set for a replica that is to run. It is not for a job, or a service without replicas.
	active bool
}

func (u user) name() string {
	if !u.active || u.task.Slot == 0 {
		return u.service.Spec.Name
	}
	return replicaName(u.service, u.task.Slot)
}

func activeNames(users []user) (names []string) {
	for _, u := range users {
		if u.active {
			names = append(names, u.name())
		}
	}
	return names
}

func replicaName(s *cluster.Service, slot int) string { return s.Spec.Name + "." + strconv.Itoa(slot) }

func (u user) global() bool {
	return u.service.Spec.Mode.Global != nil || u.service.Spec.Mode.GlobalJob != nil
}

// usersOn returns the users of all volumes of a node, which may have been removed.
func usersOn(snap *cluster.Snapshot, node string) (users []user) {
	for s := range snap.Services() {
		if volumeplace.HasVolumes(volumeplace.Sample(s, 1)) || replicadata.Kept(snap, s) {
			users = append(users, usersOfService(snap, s, node)...)
		}
	}
	return users
}

func usersOfService(snap *cluster.Snapshot, s *cluster.Service, node string) (users []user) {
	here, idle := map[int]bool{}, true // by slot: whether its replica is to run
	for t := range snap.TasksOfService(s.ID) {
		if !t.Wanted() || cluster.Terminal(t.Status.State) {
			continue
		}
		idle = false
		waits := t.NodeID == "" && awaits(snap, t, node)
		if t.NodeID == node || waits || lacksPathsOf(snap, s, t, node) {
			here[t.Slot] = s.JobStatus == nil
		}
	}
	if idle {
		for t := range snap.TasksOfService(s.ID) {
			if t.NodeID == node {
				here[t.Slot] = false
			}
		}
		if len(here) == 0 && awaits(snap, newTask(s, 1), node) {
			here[1] = false
		}
		if t := volumeplace.Next(snap, s, volumeplace.SingleSlot(snap, s)); replicadata.Holds(t) && awaits(snap, t, node) {
			here[t.Slot] = false
		}
	}
	for _, slot := range slices.Sorted(maps.Keys(here)) {
		u := user{service: s, task: newTask(s, slot), active: here[slot]}
		volumeplace.Inherit(snap, s, u.task, replicadata.SlotOf(snap, s, slot, node))
		staying := append(disposable(snap, u, node), distributedFiles(snap, u)...)
		u.volumes = slices.DeleteFunc(volumesOf(snap, u.task, node), func(name string) bool {
			return snap.Volume(name).OutdatedOn(node) || slices.Contains(staying, name)
		})
		if len(u.volumes) > 0 {
			users = append(users, u)
		}
	}
	return users
}

// awaits reports whether a task without a node would look for its data on this node.
func awaits(snap *cluster.Snapshot, t *cluster.Task, node string) bool {
	return slices.ContainsFunc(volumesOf(snap, t, node), func(name string) bool {
		if last := t.Labels[cluster.LabelVolumeNode]; last != "" {
			return snap.Volume(name).Follow(last) == node
		}
		nodes := snap.VolumeNodes(name)
		return slices.Equal(nodes, []string{node}) || len(nodes) == 0 && snap.Node(node) == nil
	})
}

// lacksPathsOf reports whether a replica cannot start, because only this node has a path that it bind-mounts.
// It waits, or is rejected by nodes that are too old to report missing paths.
func lacksPathsOf(snap *cluster.Snapshot, s *cluster.Service, t *cluster.Task, node string) bool {
	if t.Running() || s.Spec.Mode.Replicated == nil {
		return false
	}
	return slices.ContainsFunc(t.HostData, func(h cluster.HostData) bool {
		return volumeplace.Binds(&t.Spec, h.Path) && slices.Equal(snap.VolumeNodes(h.Volume), []string{node})
	})
}

func newTask(s *cluster.Service, slot int) *cluster.Task {
	t := volumeplace.Sample(s, slot)
	t.Endpoint = &s.Endpoint
	return t
}

func volumesOf(snap *cluster.Snapshot, t *cluster.Task, node string) []string {
	return volumeplace.Names(t, snap.Node(node))
}

// tied returns the volumes that must move together: the given one and, transitively, all other volumes of its users. It
// also returns those users.
func tied(all []user, volume string) (volumes []string, users []user) {
	volumes, rest := []string{volume}, slices.Clone(all)
	for i := 0; i < len(volumes); i++ {
		rest = slices.DeleteFunc(rest, func(u user) bool {
			if !slices.Contains(u.volumes, volumes[i]) {
				return false
			}
			users = append(users, u)
			for _, name := range u.volumes {
				if !slices.Contains(volumes, name) {
					volumes = append(volumes, name)
				}
			}
			return true
		})
	}
	return volumes, users
}

// usersOf returns the users of any of the volumes on a node.
func usersOf(snap *cluster.Snapshot, node string, volumes []string) []user {
	return slices.DeleteFunc(usersOn(snap, node), func(u user) bool { return !overlap(u.volumes, volumes) })
}

func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(name string) bool { return slices.Contains(b, name) })
}

// writers returns the tasks on a node that have a running container with one of the volumes, or are about to.
func writers(snap *cluster.Snapshot, node string, volumes []string) (tasks []*cluster.Task) {
	for t := range snap.TasksOfNode(node) {
		heldBack := t.DesiredState == swarm.TaskStateReady && cluster.Before(t.Status.State, swarm.TaskStateStarting)
		if t.Live() && (!heldBack || t.OneOff != nil) && overlap(volumesOf(snap, t, node), volumes) {
			tasks = append(tasks, t)
		}
	}
	return tasks
}

// misfit returns the first user that cannot run on the node, and why. It books the replicas that can.
func misfit(
	snap *cluster.Snapshot, accounts *scheduler.Accounts, users []user, node string, now time.Time,
) (name, why string) {
	defer accounts.IgnoreMemory()() // an estimate of memory ranks the nodes, but refuses no move
	for _, u := range users {
		t := *u.task
		if !u.active {
			t.Spec.Resources = nil // the node may have capacity when the task is due
		}
		if u.pinnedBy != "" {
			return u.name(), "its placement group stays with the directory " + u.pinnedBy +
				" (to make it movable, upgrade all nodes and deploy the stack again)"
		}
		if home := nodenetwork.NodeOf(&t.Spec); home != "" && home != node {
			return u.name(), fmt.Sprintf("it needs the %s of %s (%s)",
				nodenetwork.Of(&t.Spec), snap.NodeName(home), nodenetwork.HowToFree)
		}
		there := append(volumesOf(snap, &t, node), u.ofGroup...)
		if slices.ContainsFunc(u.volumes, func(name string) bool { return !slices.Contains(there, name) }) {
			return u.name(), "the name of its volume depends on the node"
		}
		if _, why = accounts.Check(&t, node, now); why == "" {
			continue
		}
		for _, row := range accounts.Explain(&t, now).Table {
			if row.NodeID == node && row.Lacks() != "" {
				why = row.Lacks()
			}
		}
		return u.name(), why
	}
	return "", ""
}
