package volumeplace

import (
	"cmp"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/template"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// This file determines which of a task's mounts are local volumes, whose data ties a replica to a node, and expands the
// templates in their names, such as {{.Task.Slot}}.

// First returns the source of a container's first local volume, with its templates, "" if it has none.
func First(c *swarm.ContainerSpec) string {
	if c != nil {
		if i := slices.IndexFunc(c.Mounts, IsLocal); i >= 0 {
			return c.Mounts[i].Source
		}
	}
	return ""
}

// IsLocal reports whether a mount is a volume whose data is on the node and outlives the task.
func IsLocal(m mount.Mount) bool {
	return m.Type == mount.TypeVolume && !ofOneTask(m) && onLocalDisk(m.VolumeOptions)
}

// HasNameTemplate reports whether a mount is a local volume whose name may differ between replicas.
func HasNameTemplate(m mount.Mount) bool { return IsLocal(m) && strings.Contains(m.Source, "{{") }

// ofOneTask reports whether each task gets a new volume.
func ofOneTask(m mount.Mount) bool {
	return m.Source == "" || strings.Contains(m.Source, ".Task.ID") || strings.Contains(m.Source, ".Task.Name")
}

// diskTypes are the values of the local driver's option "type" that mean a directory or disk of the node. The driver
// also mounts nfs, cifs, tmpfs and whatever else the kernel knows.
var diskTypes = []string{"", "none", "bind", "btrfs", "ext2", "ext3", "ext4", "f2fs", "xfs", "zfs"}

func onLocalDisk(o *mount.VolumeOptions) bool {
	return o == nil || o.DriverConfig == nil || OnDisk(o.DriverConfig.Name, o.DriverConfig.Options)
}

// OnDisk reports whether a volume with this driver and these options keeps its data on its node.
func OnDisk(driver string, options map[string]string) bool {
	return cmp.Or(driver, "local") == "local" && slices.Contains(diskTypes, options["type"])
}

// HasVolumes reports whether a task has a local volume of any kind.
func HasVolumes(t *cluster.Task) bool {
	return First(t.Spec.ContainerSpec) != "" || len(t.HostData) > 0 || replicadata.Holds(t)
}

// Names returns the names of the local volumes that a task has on a node, including host data and replica volumes. If n
// is nil, the names that depend on the node are left out.
func Names(t *cluster.Task, n *cluster.Node) (names []string) {
	for _, v := range volumesOf(t, n) {
		names = append(names, v.name)
	}
	return names
}

// volume is a local volume of a task.
type volume struct {
	name string
	// ofSlot is set if no other replica of the service has this name.
	ofSlot bool
	kind   kind
	// hasData is set for a replica volume that is worth waiting for.
	hasData bool
}

// kind says where a volume's name comes from.
type kind int

const (
	named     kind = iota // the spec
	onHost                // package hostdata
	ofReplica             // package replicadata
)

func volumesOf(t *cluster.Task, n *cluster.Node) (volumes []volume) {
	if t.Spec.ContainerSpec == nil {
		return nil
	}
	for _, m := range t.Spec.ContainerSpec.Mounts {
		if !IsLocal(m) {
			continue
		}
		v := volume{name: m.Source}
		if strings.Contains(m.Source, "{{") {
			v = volume{name: expand(m.Source, t, n), ofSlot: strings.Contains(m.Source, ".Task.Slot")}
		}
		if v.name != "" && !slices.Contains(volumes, v) {
			volumes = append(volumes, v)
		}
	}
	for _, h := range t.HostData {
		if !slices.Contains(volumes, volume{name: h.Volume}) { // a directory that miniswarm created is in the spec too
			volumes = append(volumes, volume{name: h.Volume, kind: onHost})
		}
	}
	for _, v := range replicadata.Volumes(t) {
		volumes = append(volumes, volume{name: v.Name, ofSlot: true, kind: ofReplica, hasData: v.HasData()})
	}
	return volumes
}

// expand returns "" for a name that is not known without the node, and for a template that the node will reject.
func expand(source string, t *cluster.Task, n *cluster.Node) string {
	if n == nil {
		if strings.Contains(source, ".Node") {
			return ""
		}
		n = &cluster.Node{}
	}
	c := template.ContextOf(t, n.ID, n.Description)
	name, _ := c.Text(source, nil)
	return name
}

// Sample returns a task as the service would get it for a slot without a past. See also [Next].
func Sample(s *cluster.Service, slot int) *cluster.Task {
	t := &cluster.Task{SpecVersion: s.SpecVersion, ServiceAnnotations: s.Spec.Annotations}
	t.ServiceID, t.Spec, t.Slot, t.Numbered = s.ID, s.Spec.TaskTemplate, slot, s.Spec.Mode.ReplicatedJob != nil
	t.DesiredState, t.Status.State = swarm.TaskStateRunning, swarm.TaskStateNew
	t.HostData = hostdata.Of(&s.Spec)
	return t
}

// OnlyGlobalUsers reports whether the name is that of global services, which are meant to have data on each node.
func OnlyGlobalUsers(snap *cluster.Snapshot, name string) (global bool) {
	for s := range snap.Services() {
		if slices.Contains(Names(Sample(s, 1), nil), name) {
			if global = isGlobal(&s.Spec); !global {
				return false
			}
		}
	}
	return global
}
