// Package contents decides from a cluster's state what a full backup includes, and lists what is not backed up.
package contents

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/backup/archive"
	"github.com/miniswarm/miniswarm/internal/base/nodename"
	"github.com/miniswarm/miniswarm/internal/base/stacklabel"
	"github.com/miniswarm/miniswarm/internal/image/storedimages"
	"github.com/miniswarm/miniswarm/internal/service/members"
	"github.com/miniswarm/miniswarm/internal/service/statuscode"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/volume/volumelist"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// A place is a volume's name together with a node. A replicated store is a set of services, such as etcd1 to etcd3,
// that replicate one data set (package members). A replica's home is the node that has its volumes.

// Plan is what a backup should have.
type Plan struct {
	Blobs []archive.Blob
	// Groups have the volumes, without labels and sizes. Those of a group must be from the same point in time.
	Groups [][]archive.Volume
	// LeftOut is not meant to be in the backup. Missing is, but cannot be found.
	LeftOut, Missing []archive.Omission
	Warnings         []string
	// Notes name the detected replicated stores.
	Notes []string
	// Devices has the names that a service declares as a directory, disk or export. Only a node can tell whether that is
	// so: its engine keeps a plain volume that had the name before.
	Devices map[string]bool
	// Removed has the ids of the nodes in Groups that have left the cluster.
	Removed map[string]bool
	// Excludes says that an excluded name has left a volume out.
	Excludes bool

	services []*cluster.Service // those with containers, by name
}

// Omit returns the omission of a volume.
func Omit(v archive.Volume, why string) archive.Omission {
	what := fmt.Sprintf("volume %s on %s", v.Name, v.Node)
	return archive.Omission{What: what, Why: why, Volume: v.Name, NodeID: v.NodeID}
}

// Deleted returns the omission of a volume that has gone from its node.
func Deleted(v archive.Volume) archive.Omission {
	return Omit(v, fmt.Sprintf("the node no longer has it; import it from an older backup, or, if you have deleted it "+
		"on purpose, run 'docker volume create %s' on %s", v.Name, v.Node))
}

// use is a service's mount of a volume.
type use struct {
	service *cluster.Service
	mount   mount.Mount
	// owner is the service's ID, or that of the first member of its replicated store.
	owner string
}

// Of returns the plan for a state, without the volumes of the excluded names.
func Of(snap *cluster.Snapshot, excluded ...string) Plan {
	p := Plan{Devices: map[string]bool{}, Removed: map[string]bool{}}
	sizes := storedimages.Blobs(snap)
	for _, digest := range slices.Sorted(maps.Keys(sizes)) {
		p.Blobs = append(p.Blobs, archive.Blob{Digest: digest, Size: sizes[digest]})
	}
	for n := range snap.Nodes() {
		if len(n.Volumes()) >= cluster.MaxNodeVolumes {
			p.Missing = append(p.Missing, archive.Omission{What: "further volumes on " + nodename.Of(n), Why: fmt.Sprintf(
				"a node reports only %d; remove those that you no longer need", cluster.MaxNodeVolumes)})
		}
	}
	uses := map[string][]use{}
	stores := members.Find(snap.Services())
	byName := func(a, b *cluster.Service) int { return strings.Compare(a.Spec.Name, b.Spec.Name) }
	for _, s := range slices.SortedFunc(snap.Services(), byName) {
		if s.Spec.TaskTemplate.ContainerSpec != nil {
			p.services = append(p.services, s)
			p.addService(snap, s, stores, uses)
		}
	}
	all := places(snap)
	all = append(all, p.placesOfIdle(snap, all, uses)...)
	for _, place := range all {
		p.addVolume(snap, place, uses, slices.Contains(excluded, place.Volume))
	}
	for _, name := range excluded {
		if !hasName(all, name) {
			p.Warnings = append(p.Warnings, fmt.Sprintf("No node has a volume %q, which --exclude-volume names.", name))
		}
	}
	return p
}

// addVolume plans to save a volume, or says why not.
func (p *Plan) addVolume(snap *cluster.Snapshot, place volumeplace.Place, uses map[string][]use, excluded bool) {
	v := archive.Volume{Name: place.Volume, NodeID: place.Node, Node: nodename.In(snap, place.Node)}
	n, users := snap.Node(v.NodeID), uses[v.Name]
	down := n != nil && n.Status.State == swarm.NodeStateDown
	old, hint := volumeplace.UnrestoredOn(snap, place)
	v.Node = cmp.Or(old, v.Node)
	o := Omit(v, "")
	switch {
	case excluded:
		o.Why, o.Cache, p.Excludes = "excluded by --exclude-volume", true, true
	case len(users) > 0 && !slices.ContainsFunc(users, func(u use) bool { return !u.excluded() }):
		o.Why, o.Cache = "excluded by the label "+settings.BackupExclude.Label, true
	case old != "":
		p.Missing = append(p.Missing, Omit(v, "the recovery has not restored it; "+hint))
		return
	case p.Devices[v.Name] && (n == nil || down || !n.ReportsVolumes()):
		o.Why = "its node is unreachable, and a service declares it as a directory, disk or export"
	case down && len(users) == 0 && reportedEmpty(n, v.Name):
		o.Why = "its node is down, but it was empty, and no service uses it"
	default:
		if p.join(v, uses); n == nil {
			p.Removed[v.NodeID] = true
		}
		return
	}
	p.LeftOut = append(p.LeftOut, o)
}

// reportedEmpty does not trust earlier releases, which report a size of 0 for minutes after the first write.
func reportedEmpty(n *cluster.Node, name string) bool {
	v, ok := n.Volume(name)
	return ok && v.Size == 0 && n.FeatureLevel() >= 3
}

// addService notes which volumes the service uses, and names its other data.
func (p *Plan) addService(snap *cluster.Snapshot, s *cluster.Service, stores members.Stores, uses map[string][]use) {
	owner := s.ID
	if stores.Has(s.ID) {
		owner = stores[s.ID][0]
		p.noteDetectedStore(snap, s, stores[s.ID])
	}
	c := s.Spec.TaskTemplate.ContainerSpec
	if _, kept := cluster.KeptImage(c.Image); !kept {
		name, _, _ := strings.Cut(c.Image, "@")
		p.leaveOut("image "+name, "it comes from a registry")
	}
	unmatched := exclusions(s)
	for _, m := range c.Mounts {
		u := use{s, m, owner}
		unmatched = slices.DeleteFunc(unmatched, u.matches)
		for _, name := range u.names(snap) {
			if uses[name] = append(uses[name], u); device(m) != "" {
				p.Devices[name] = true
			}
		}
		what := fmt.Sprintf("%s in service %s", m.Target, s.Spec.Name)
		switch _, sent := cluster.SentFiles(m); {
		case sent && m.ReadOnly, m.Type == mount.TypeTmpfs, u.excluded():
		case sent:
			p.leaveOut("changes to "+what, "only the deployed version of a mounted file is saved")
		case m.Type == mount.TypeBind:
			p.leaveOut(what, "it is "+m.Source+" of the host")
		case device(m) != "":
			p.leaveOut(what, "its volume only mounts "+device(m))
		case m.Source == "":
			p.leaveOut(what, whyAnonymous)
		case m.Type != mount.TypeVolume || !volumeplace.OnDisk(driver(m).Name, driver(m).Options):
			p.leaveOut(what, "its data is not on the disk of a node")
		}
	}
	for _, text := range unmatched {
		p.Warnings = append(p.Warnings, fmt.Sprintf("Service %s has no volume or mount %q, which its label %s names.",
			s.Spec.Name, text, settings.BackupExclude.Label))
	}
}

// noteDetectedStore names a store once, at its first member.
func (p *Plan) noteDetectedStore(snap *cluster.Snapshot, s *cluster.Service, store []string) {
	note := members.DetectionNote(s)
	if note == "" || s.ID != store[0] {
		return
	}
	var names []string
	for _, id := range store {
		names = append(names, snap.Service(id).Spec.Name)
	}
	p.Notes = append(p.Notes, fmt.Sprintf("Backing up %s together%s.", strings.Join(names, ", "), note))
}

func (p *Plan) leaveOut(what, why string) {
	if o := (archive.Omission{What: what, Why: why}); !slices.Contains(p.LeftOut, o) {
		p.LeftOut = append(p.LeftOut, o)
	}
}

// join puts a volume into one group with those that share a service or a replicated store with it, on any node. A
// member that is saved later than the majority has commits that they lack, and may be unable to rejoin them.
func (p *Plan) join(v archive.Volume, uses map[string][]use) {
	shares := func(other archive.Volume) bool {
		return slices.ContainsFunc(uses[v.Name], func(a use) bool {
			return slices.ContainsFunc(uses[other.Name], func(b use) bool { return a.owner == b.owner })
		})
	}
	var joined []archive.Volume
	p.Groups = slices.DeleteFunc(p.Groups, func(group []archive.Volume) bool {
		linked := slices.ContainsFunc(group, shares)
		if linked {
			joined = append(joined, group...)
		}
		return linked
	})
	p.Groups = append(p.Groups, append(joined, v))
}

// places returns where current data is or should be, in order.
func places(snap *cluster.Snapshot) (all []volumeplace.Place) {
	for _, e := range volumelist.Of(snap, time.Time{}).Volumes {
		if e.State == volumelist.Current && e.Doubt != volumelist.NodeRemoved {
			all = append(all, volumeplace.Place{Volume: e.Name, Node: e.NodeID})
		}
	}
	for t := range snap.Tasks() {
		cause := statuscode.CauseOf(t)
		waits := cause == cluster.CauseVolumeLost || cause == cluster.CauseVolumeMissing
		runs := t.Running() && snap.Node(t.NodeID) != nil
		if !t.Wanted() || !waits && !runs {
			continue
		}
		for _, name := range volumeplace.Names(t, snap.Node(t.NodeID)) {
			all = append(all, volumeplace.Place{Volume: name, Node: snap.Volume(name).Follow(volumeplace.Home(t))})
		}
	}
	slices.SortFunc(all, func(a, b volumeplace.Place) int {
		return cmp.Or(strings.Compare(a.Volume, b.Volume), strings.Compare(a.Node, b.Node))
	})
	return slices.Compact(all)
}

// placesOfIdle returns where the services have had volumes that no node reports, as between the runs of a job. It names
// the volumes of which there is no trace.
func (p *Plan) placesOfIdle(
	snap *cluster.Snapshot, known []volumeplace.Place, uses map[string][]use,
) (lost []volumeplace.Place) {
	for _, name := range slices.Sorted(maps.Keys(uses)) {
		wanted := func(u use) bool { return volumeplace.IsLocal(u.mount) && !u.excluded() }
		if p.Devices[name] || !slices.ContainsFunc(uses[name], wanted) {
			continue
		}
		// An import, or a job's next run, takes the place of what was lost. Another replica's volume does not,
		// nor that of a global service on another node.
		replaced := hasName(known, name)
		nodes := slices.DeleteFunc(snap.Volume(name).Originals(), func(id string) bool {
			old, _ := volumeplace.UnrestoredOn(snap, volumeplace.Place{Volume: name, Node: id})
			return replaced && old == ""
		})
		for _, u := range uses[name] {
			for _, id := range homes(snap, u.service, name) {
				if !replaced || u.service.Spec.Mode.ReplicatedJob == nil && snap.Node(id) != nil {
					nodes = append(nodes, id)
				}
			}
		}
		for _, id := range nodes {
			place := volumeplace.Place{Volume: name, Node: snap.Volume(name).Follow(id)}
			if !slices.Contains(known, place) && !slices.Contains(lost, place) {
				lost = append(lost, place)
			}
		}
		if !replaced && len(nodes) == 0 {
			p.leaveOut("volume "+name, "no node reports it")
		}
	}
	return lost
}

// homes returns the nodes on which the slots of a service last had the volume.
func homes(snap *cluster.Snapshot, s *cluster.Service, name string) (nodes []string) {
	slots, goesOn := map[string][]*cluster.Task{}, false // the slots of a global service are its nodes
	for t := range snap.TasksOfService(s.ID) {
		slots[t.ReplicaSlot()], goesOn = append(slots[t.ReplicaSlot()], t), goesOn || t.Wanted()
	}
	has := func(t *cluster.Task) bool {
		return slices.Contains(volumeplace.Names(t, snap.Node(t.NodeID)), name)
	}
	for _, slot := range slices.Sorted(maps.Keys(slots)) {
		t := volumeplace.Record(slots[slot])
		if t == nil || volumeplace.Home(t) == "" || !has(t) {
			continue
		}
		// The volume of a replica that was scaled away may be deleted, and only a container makes a volume.
		surplus := t.DesiredState == swarm.TaskStateRemove && (goesOn || wentEarlier(s, slots, t))
		made := slices.ContainsFunc(slots[slot], func(t *cluster.Task) bool {
			c := t.Status.ContainerStatus
			return c != nil && c.ContainerID != "" && has(t)
		})
		if home := snap.Volume(name).Follow(volumeplace.Home(t)); made && !surplus || snap.Node(home) == nil {
			nodes = append(nodes, home)
		}
	}
	return nodes
}

// wentEarlier reports whether t is not among the replicas that the service had before it was scaled to 0. After a
// further update, nothing tells how many those were.
func wentEarlier(s *cluster.Service, slots map[string][]*cluster.Task, t *cluster.Task) bool {
	if s.PreviousSpec == nil || s.PreviousSpec.Mode.Replicated == nil {
		return false
	}
	var later uint64
	for _, slot := range slots {
		if other := volumeplace.Record(slot); other != nil && other.UpdatedAt.After(t.UpdatedAt) {
			later++
		}
	}
	had := s.PreviousSpec.Mode.Replicated.Replicas
	return had != nil && *had > 0 && later >= *had
}

func hasName(places []volumeplace.Place, name string) bool {
	return slices.ContainsFunc(places, func(p volumeplace.Place) bool { return p.Volume == name })
}

// names returns the volumes that the mount stands for. A template gives one for each replica.
func (u use) names(snap *cluster.Snapshot) (names []string) {
	if u.mount.Type != mount.TypeVolume {
		return nil
	}
	if !strings.Contains(u.mount.Source, "{{") {
		return []string{u.mount.Source}
	}
	spec := *u.service.Spec.TaskTemplate.ContainerSpec
	spec.Mounts = []mount.Mount{u.mount}
	for t := range snap.TasksOfService(u.service.ID) {
		withMount := *t
		withMount.Spec.ContainerSpec = &spec
		names = append(names, volumeplace.Names(&withMount, snap.Node(t.NodeID))...)
	}
	return names
}

func exclusions(s *cluster.Service) []string {
	list := strings.Split(settings.BackupExclude.Text(s.Spec.Labels), ",")
	for i := range list {
		list[i] = strings.TrimSpace(list[i])
	}
	return slices.DeleteFunc(list, func(text string) bool { return text == "" })
}

func (u use) excluded() bool { return slices.ContainsFunc(exclusions(u.service), u.matches) }

// matches accepts the path in the container, the volume's name, and its name in the Compose file.
func (u use) matches(text string) bool {
	inStack := u.service.Spec.Labels[stacklabel.Key] + "_" + text
	return path.Clean(text) == path.Clean(u.mount.Target) || text == u.mount.Source || inStack == u.mount.Source
}

// device returns the directory, disk or export behind a volume, "" if it has none.
func device(m mount.Mount) string { return driver(m).Options["device"] }

func driver(m mount.Mount) mount.Driver {
	if o := m.VolumeOptions; o != nil && o.DriverConfig != nil {
		return *o.DriverConfig
	}
	return mount.Driver{}
}
