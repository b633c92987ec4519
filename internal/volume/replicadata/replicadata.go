// Package replicadata gives volume names to the anonymous volumes and writable uploaded files of a stack's replicas, so
// that they wait, move and are backed up like named volumes. These are replica volumes.
//
// Only a node knows the volumes of an image, and which of them were written to. It reports their paths, and the leader
// stores them in labels of the task. Each task passes them on to the next one of its slot (package volumeplace). They
// are labels so that an upgrade alone does not raise the cluster's feature level.
package replicadata

import (
	"maps"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// Labels of a task.
const (
	// LabelPaths lists the container paths of the task's replica volumes, and LabelWritten those that were written to.
	LabelPaths   = "miniswarm.implicit-data"
	LabelWritten = "miniswarm.written-data"
	// LabelStale replaces both when the replica has left the task's node, or was removed.
	LabelStale = "miniswarm.implicit-data-stale"
	// LabelOwner is the service's name as the names of the volumes have it. They outlast a renaming.
	LabelOwner = "miniswarm.data-owner"
	// LabelWasSingle is set if the replica with these volumes was its service's only one. Scaling down keeps it,
	// although the replicas that were added since may have lower slots.
	LabelWasSingle = "miniswarm.was-single"
	// LabelStart is set if the task's service keeps its data. It is not stored: the leader adds it for the node.
	LabelStart = "miniswarm.implicit-data-start"
	// LabelOneOfSeveral is added likewise. It lets the volumes that the task creates expire.
	LabelOneOfSeveral = "miniswarm.one-of-several"
)

// The values of [LabelStart]. Only nodes of 0.7 tell them apart.
const (
	Inherit = "inherit" // the task takes over what the node has of its replica
	Fresh   = "fresh"   // the replica is new on the node, so whatever the node still has is stale
)

const separator = ", "

// Kept reports whether the replicas of a service have replica volumes. s may be nil. Only miniswarm's own
// "stack deploy" records releases, so Docker's commands keep Swarm's semantics.
func Kept(snap *cluster.Snapshot, s *cluster.Service) bool {
	if s == nil || s.Spec.Mode.ReplicatedJob != nil || s.Spec.Mode.GlobalJob != nil {
		return false
	}
	return settings.StayWithVolumes.Bool(s.Spec.Labels) && HasReleases(snap, s)
}

// HasReleases reports whether a service is in a stack that miniswarm's own "stack deploy" has deployed.
func HasReleases(snap *cluster.Snapshot, s *cluster.Service) bool {
	if stack := s.Spec.Labels[cluster.LabelStack]; stack != "" {
		for r := range snap.Releases() {
			if r.Stack == stack {
				return true
			}
		}
	}
	return false
}

// WaitsByDefault returns [cluster.Service.WaitsForData] for a service that is being created. A leader of 0.10 needs it.
func WaitsByDefault(snap *cluster.Snapshot, s *cluster.Service) bool {
	return HasReleases(snap, s)
}

// IsSingle reports whether a service is meant to have at most one replica.
func IsSingle(s *cluster.Service) bool {
	return s.Spec.Mode.Replicated != nil && settings.Replicas(&s.Spec) <= 1 && !settings.ScalingPolicyOf(&s.Spec).On()
}

// Waits reports whether the replica of a service waits for its replica volumes, instead of failing over. s may have a
// spec that is not stored yet.
func Waits(snap *cluster.Snapshot, s *cluster.Service) bool {
	return IsSingle(s) && Kept(snap, s)
}

// Volume is a replica volume of a task.
type Volume struct {
	Name, Target string
	Written      bool
	// Config is set for a configuration file, which programs often rewrite at each start.
	Config bool
}

// HasData reports whether the volume is worth waiting for.
func (v Volume) HasData() bool { return v.Written && !v.Config }

// Volumes returns the replica volumes that a task has or expects.
func Volumes(t *cluster.Task) (volumes []Volume) {
	if !Holds(t) {
		return nil
	}
	written := strings.Split(t.Labels[LabelWritten], separator)
	for _, target := range Paths(t) {
		_, isFile := cluster.SentFiles(mountOf(&t.Spec, target))
		volumes = append(volumes, Volume{
			Name: Name(t, target), Target: target, Written: slices.Contains(written, target),
			Config: isFile && IsConfigFile(target),
		})
	}
	return volumes
}

// Holds reports whether the task has or expects replica volumes.
func Holds(t *cluster.Task) bool { return t.Labels[LabelPaths] != "" }

// Stale reports whether no later task may inherit from this one.
func Stale(t *cluster.Task) bool { return t.Labels[LabelStale] != "" }

// WasSingle reports whether the task has [LabelWasSingle].
func WasSingle(t *cluster.Task) bool { return t.Labels[LabelWasSingle] != "" }

// Paths returns the container paths of the task's replica volumes.
func Paths(t *cluster.Task) []string {
	if !Holds(t) {
		return nil
	}
	return strings.Split(t.Labels[LabelPaths], separator)
}

// WithPaths returns a task's labels with other replica volumes. It does not change its argument.
func WithPaths(labels map[string]string, paths, written []string) map[string]string {
	out := make(map[string]string, len(labels)+2)
	maps.Copy(out, labels)
	for key, list := range map[string][]string{LabelPaths: paths, LabelWritten: written} {
		if out[key] = strings.Join(list, separator); len(list) == 0 {
			delete(out, key)
		}
	}
	if len(paths) == 0 {
		delete(out, LabelWasSingle)
	}
	return out
}

// AreNamedOn reports whether a node keeps replica volumes under their names. n may be nil.
// Stored by 0.7: the tasks of a node that has been Down since then list replica volumes, but no writes to them.
func AreNamedOn(n *cluster.Node) bool {
	return n != nil && n.FeatureLevel() >= 7
}

// IsProtected reports whether what a task writes to anonymous volumes and writable files outlasts it as volumes.
func IsProtected(snap *cluster.Snapshot, t *cluster.Task) bool {
	return AreNamedOn(snap.Node(t.NodeID)) && Kept(snap, snap.Service(t.ServiceID))
}
