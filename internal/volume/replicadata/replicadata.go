// Package replicadata has what managers and nodes agree on about implicit data: the anonymous volumes and writable
// uploaded files of a replica, which its next task on the same node takes over.
//
// Only a node knows the volumes of an image, so it reports the paths, and the leader stores them in a label of the
// task. The planner prefers that task's node, and marks the data as stale once the replica runs elsewhere. Package
// implicitstore does the node's part. No spec changes, and managers of every version can store labels.
package replicadata

import (
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/stacklabel"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// Feature is needed of the leader and of the replica's node. Otherwise a new task starts without the data.
var Feature = cluster.Feature{Level: 6, Name: "keeping anonymous volumes"}

// Labels of a task.
const (
	// LabelPaths lists, separated by ", ", the paths at which the task may have implicit data.
	LabelPaths = "miniswarm.implicit-data"
	// LabelStale replaces LabelPaths when the replica has run on another node.
	LabelStale = "miniswarm.implicit-data-stale"
	// LabelStart is [Inherit] or [Fresh] if the task's service keeps its data. It is not stored: the leader adds it
	// for the node.
	LabelStart = "miniswarm.implicit-data-start"
)

// The values of [LabelStart].
const (
	Inherit = "inherit" // the task takes over what the node has of its replica
	Fresh   = "fresh"   // the replica is new on the node, so whatever the node still has is stale
)

// Kept reports whether the replicas of a service keep their implicit data. s may be nil. Only miniswarm's own
// "stack deploy" records releases, so Docker's commands keep Swarm's semantics.
func Kept(snap *cluster.Snapshot, s *cluster.Service) bool {
	if s == nil || s.Spec.Mode.ReplicatedJob != nil || s.Spec.Mode.GlobalJob != nil {
		return false
	}
	stack := s.Spec.Labels[stacklabel.Key]
	if stack == "" || !settings.StayWithVolumes.Bool(s.Spec.Labels) {
		return false
	}
	for r := range snap.Releases() {
		if r.Stack == stack {
			return true
		}
	}
	return false
}

// Holds reports whether the task's node may have data that the replica still needs.
func Holds(t *cluster.Task) bool { return t.Labels[LabelPaths] != "" && t.NodeID != "" && !Stale(t) }

// Stale reports whether the task's replica has moved or was removed, so that no task may inherit its data.
func Stale(t *cluster.Task) bool {
	return t.Labels[LabelStale] != "" || t.DesiredState == swarm.TaskStateRemove
}

// Paths returns where the task may have data that the replica still needs.
func Paths(t *cluster.Task) []string {
	if !Holds(t) {
		return nil
	}
	return strings.Split(t.Labels[LabelPaths], ", ")
}

// Supported reports whether all nodes have [Feature].
func Supported(snap *cluster.Snapshot) bool {
	for n := range snap.Nodes() {
		if n.FeatureLevel() < Feature.Level {
			return false
		}
	}
	return true
}
