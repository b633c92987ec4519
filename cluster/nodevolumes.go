package cluster

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/swarm"
)

// NodeVolume is a named volume on a node's disk, as the node has reported it last.
type NodeVolume struct {
	Name string
	// Size is in bytes, [UnknownSize] if it was not measured yet. It is rough, so that a volume that grows causes few
	// writes to the log. From feature level 3 on, 0 says that it has no file, and that no container may write one.
	Size int64
}

// UnknownSize is the size of a volume that has not been measured.
const UnknownSize = -1

// MaxNodeVolumes is the number of volumes that a node reports at most.
const MaxNodeVolumes = 500

// labelVolumePrefix begins an engine label for each volume; the value is its size. Nodes report their volumes without
// being asked, so the report must fit into fields that managers of the base level can store. Otherwise an upgrade alone
// would keep a cluster with a database from being downgraded.
const labelVolumePrefix = "miniswarm.volume."

// ReportsVolumes reports whether the node's version says which volumes it has.
// Stored by 0.2: the description of a node that has been Down since then lists none, whatever the node has.
func (n *Node) ReportsVolumes() bool { return n.FeatureLevel() >= 2 }

// Volume returns the node's volume of that name.
func (n *Node) Volume(name string) (v NodeVolume, ok bool) {
	size, ok := n.Description.Engine.Labels[labelVolumePrefix+name]
	if !ok {
		return v, false
	}
	return nodeVolume(name, size), true
}

// LacksVolume reports whether the node's last report would have the volume if the node had it, and does not.
func (n *Node) LacksVolume(name string) bool {
	_, has := n.Volume(name)
	return !has && n.ReportsVolumes() && !n.EngineGone() && len(n.Volumes()) < MaxNodeVolumes
}

// Volumes returns the node's volumes, ordered by name.
func (n *Node) Volumes() []NodeVolume { return VolumesOf(n.Description) }

// VolumesOf returns the volumes in a node's description, ordered by name.
func VolumesOf(d swarm.NodeDescription) (volumes []NodeVolume) {
	for key, size := range d.Engine.Labels {
		if name, ok := strings.CutPrefix(key, labelVolumePrefix); ok {
			volumes = append(volumes, nodeVolume(name, size))
		}
	}
	slices.SortFunc(volumes, func(a, b NodeVolume) int { return strings.Compare(a.Name, b.Name) })
	return volumes
}

func nodeVolume(name, size string) NodeVolume {
	bytes, err := strconv.ParseInt(size, 10, 64)
	if err != nil {
		bytes = UnknownSize
	}
	return NodeVolume{name, bytes}
}

// WithVolumes returns the description of a node that has exactly these volumes.
func WithVolumes(d swarm.NodeDescription, volumes []NodeVolume) swarm.NodeDescription {
	if len(volumes) == 0 && len(VolumesOf(d)) == 0 {
		return d
	}
	labels := map[string]string{}
	maps.Copy(labels, d.Engine.Labels)
	maps.DeleteFunc(labels, func(key, _ string) bool { return strings.HasPrefix(key, labelVolumePrefix) })
	for _, v := range volumes {
		labels[labelVolumePrefix+v.Name] = strconv.FormatInt(v.Size, 10)
	}
	d.Engine.Labels = labels
	return d
}
