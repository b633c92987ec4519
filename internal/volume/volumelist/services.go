package volumelist

import (
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/template"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// This file determines which services use each entry of 'volume ls'. An entry is a volume, or a copy of it, on one
// node.

// use says where one service needs the volumes of one name.
type use struct {
	service Service
	// nodes are those on which its replicas run, or for which they wait.
	nodes []string
	// last is the node of its newest task, which was created at lastAt.
	last   string
	lastAt time.Time
}

// usesOf returns the uses of each name, ordered by the names of the services.
func usesOf(snap *cluster.Snapshot) map[string][]*use {
	all := map[string][]*use{}
	for s := range snap.Services() {
		isKept, next := replicadata.Kept(snap, s), volumeplace.Sample(s, 1)
		if isKept {
			next = volumeplace.Next(snap, s, volumeplace.SingleSlot(snap, s))
		}
		sources := sourcesOf(next)
		if len(sources) == 0 && !isKept {
			continue
		}
		byName := map[string]*use{}
		of := func(name string) *use {
			if byName[name] == nil {
				byName[name] = &use{service: Service{s.ID, s.Spec.Name}}
				all[name] = append(all[name], byName[name])
			}
			return byName[name]
		}
		for _, source := range sources {
			of(source)
		}
		for t := range snap.TasksOfService(s.ID) {
			node := dataNode(t)
			for _, name := range mountedBy(snap, t) {
				switch {
				case node == "":
				case t.Wanted() && !cluster.Terminal(t.Status.State):
					of(name).nodes = append(of(name).nodes, node)
				case byName[name] != nil && t.CreatedAt.After(of(name).lastAt):
					of(name).last, of(name).lastAt = node, t.CreatedAt
				}
			}
		}
	}
	for _, uses := range all {
		slices.SortFunc(uses, func(a, b *use) int { return strings.Compare(a.service.Name, b.service.Name) })
	}
	return all
}

// dataNode returns the node on which a task runs, or for which it waits.
func dataNode(t *cluster.Task) string {
	if t.NodeID != "" {
		return t.NodeID
	}
	return t.Labels[cluster.LabelVolumeNode]
}

// addServices names the services in the entries of one name. A service without replicas, such as a job between its
// runs, uses the only data there is, or else that of its last task.
func addServices(entries []Entry, v *cluster.Volume, uses []*use) {
	current := 0
	for _, e := range entries {
		if e.State == Current {
			current++
		}
	}
	for i, e := range entries {
		here := func(node string) bool { return v.Follow(node) == e.NodeID }
		for _, u := range uses {
			if e.State == Current &&
				(slices.ContainsFunc(u.nodes, here) || len(u.nodes) == 0 && (current == 1 || here(u.last))) {
				entries[i].Services = append(entries[i].Services, u.service)
			}
		}
	}
}

// sourcesOf returns the names of a task's volumes whose data is on the node. They may be templates.
func sourcesOf(t *cluster.Task) (sources []string) {
	c := t.Spec.ContainerSpec
	if c == nil {
		return nil
	}
	for _, m := range c.Mounts {
		if o := m.VolumeOptions; m.Type == mount.TypeVolume && m.Source != "" &&
			(o == nil || o.DriverConfig == nil || volumeplace.OnDisk(o.DriverConfig.Name, o.DriverConfig.Options)) {
			sources = append(sources, m.Source)
		}
	}
	for _, h := range t.HostData {
		sources = append(sources, h.Volume)
	}
	for _, v := range replicadata.Volumes(t) {
		sources = append(sources, v.Name)
	}
	return sources
}

// mountedBy returns the names of a task's volumes whose data is on its node.
func mountedBy(snap *cluster.Snapshot, t *cluster.Task) []string {
	names := sourcesOf(t)
	for i, name := range names {
		if strings.Contains(name, "{{") {
			var node swarm.NodeDescription
			if n := snap.Node(dataNode(t)); n != nil {
				node = n.Description
			}
			c := template.ContextOf(t, dataNode(t), node)
			names[i], _ = c.Text(name, nil) // a task with a bad template creates no volume
		}
	}
	return slices.DeleteFunc(names, func(name string) bool { return name == "" })
}
