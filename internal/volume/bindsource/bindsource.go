// Package bindsource tracks which nodes lack the sources of bind mounts. The leader sends every node the paths that
// stacks need, each node reports their states in its description, and package volumeplace avoids those nodes. The same
// goes for external volumes, whose names take the place of paths.
package bindsource

import (
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// label is the engine label with a node's report. Managers of every version can store it.
const label = "miniswarm.bind-sources"

// Mounts returns the bind mounts whose sources must exist and are the same for all tasks. c may be nil.
func Mounts(c *swarm.ContainerSpec) (mounts []mount.Mount) {
	if c == nil {
		return nil
	}
	for _, m := range c.Mounts {
		isCreated := m.BindOptions != nil && m.BindOptions.CreateMountpoint
		isProvided := cluster.IsProjectMount(m) || cluster.MountsDaemonSocket(c, m)
		if m.Type == mount.TypeBind && !isCreated && !isProvided && !strings.Contains(m.Source, "{{") {
			mounts = append(mounts, m)
		}
	}
	return mounts
}

// Needed returns the paths that decide where a service's task with this spec runs. Global services and those of
// Docker's commands have none.
func Needed(snap *cluster.Snapshot, s *cluster.Service, spec *swarm.TaskSpec) (paths []string) {
	for _, m := range Mounts(spec.ContainerSpec) {
		paths = append(paths, path.Clean(m.Source))
	}
	if len(paths) == 0 || !avoidsNodes(snap, s) {
		return nil
	}
	return paths
}

func avoidsNodes(snap *cluster.Snapshot, s *cluster.Service) bool {
	return s.Spec.Mode.Global == nil && s.Spec.Mode.GlobalJob == nil && replicadata.HasReleases(snap, s)
}

// State is what a node has found at a path.
type State string

// The states of a path. One that is not in a node's report is unknown too.
const (
	Present State = "+"
	Missing State = "-"
	Unknown State = "?"
)

// Report returns a node's report about paths. It has digests, which are short and reveal no names.
func Report(states map[string]State) string {
	var digests []string
	for p, state := range states {
		sum := sha256.Sum256([]byte(path.Clean(p)))
		digests = append(digests, string(state)+hex.EncodeToString(sum[:8]))
	}
	slices.Sort(digests)
	return strings.Join(digests, " ")
}

// Of returns the [Report] in a node's description.
func Of(d swarm.NodeDescription) string { return d.Engine.Labels[label] }

// With returns a node's description with a [Report].
func With(d swarm.NodeDescription, report string) swarm.NodeDescription {
	if d.Engine.Labels[label] == report {
		return d
	}
	labels := map[string]string{}
	maps.Copy(labels, d.Engine.Labels)
	if labels[label] = report; report == "" {
		delete(labels, label)
	}
	d.Engine.Labels = labels
	return d
}

// Is says whether a node has reported this state of a path. A report from before a downgrade does not count.
func Is(state State, n *cluster.Node, path string) bool {
	return Reports(n) && strings.Contains(Of(n.Description), Report(map[string]State{path: state}))
}

// Reports says whether a node's version reports missing paths.
// Stored by 0.8: the description of a node that has been Down since then names none, whatever the node lacks.
func Reports(n *cluster.Node) bool { return n.FeatureLevel() >= 8 }
