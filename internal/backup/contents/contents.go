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
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/image/storedimages"
	"github.com/miniswarm/miniswarm/internal/rollout/members"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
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
	// LeftOut is not meant to be in the backup. Missing is, but cannot be saved.
	LeftOut, Missing []archive.Omission
	Warnings         []string
	// Devices has the names that a service declares as a directory, disk or export. Only a node can tell whether that is
	// so: its engine keeps a plain volume that had the name before.
	Devices map[string]bool
	// Removed has the ids of the nodes in Groups that have left the cluster.
	Removed map[string]bool
	// Excludes says that an excluded name has left a volume out.
	Excludes bool

	facts    Facts
	excluded []string
	uses     map[string][]use // by volume
}

// WhyRegistry explains the omission of an image.
const WhyRegistry = "it comes from a registry"

// Omit returns the omission of a volume.
func Omit(v archive.Volume, why string) archive.Omission {
	return archive.Omission{What: "volume " + v.Title(), Why: why, Volume: v.Name, NodeID: v.NodeID}
}

// PlaceOf returns where a volume is.
func PlaceOf(v archive.Volume) volumeplace.Place {
	return volumeplace.Place{Volume: v.Name, Node: v.NodeID}
}

// WhyGone explains the omission of a volume that its node does not have.
func WhyGone(v archive.Volume) string {
	if !v.IsNamed() {
		return "the node does not have it; start its service, or import it from an older backup"
	}
	return fmt.Sprintf("the node no longer has it; import it from an older backup, or, if you have deleted it "+
		"on purpose, run 'docker volume create %s' on %s", v.Name, v.Node)
}

// Lack returns the omission of a volume that should be saved, with the way to exclude it.
func (p *Plan) Lack(v archive.Volume, why string) archive.Omission {
	services := map[string][]string{} // by what they must exclude
	for _, u := range p.uses[v.Name] {
		item := u.exclusion()
		isDecisive := u.host.Path == v.Path && !u.excluded()
		if isDecisive && !slices.Contains(services[item], u.service.Spec.Name) {
			services[item] = append(services[item], u.service.Spec.Name)
		}
	}
	for _, item := range slices.Sorted(maps.Keys(services)) {
		why += "; " + hostdata.HowToExclude(item, services[item]...)
	}
	if len(services) == 0 {
		why += "; if it needs no backup, add --exclude-volume " + v.Name
	}
	return Omit(v, why)
}

// IsWritten reports whether a service can write to a volume.
func (p *Plan) IsWritten(v archive.Volume) bool {
	return slices.ContainsFunc(p.uses[v.Name], func(u use) bool { return !u.mount.ReadOnly })
}

// use is a service's mount of a volume.
type use struct {
	service *cluster.Service
	mount   mount.Mount
	// owner is the service's ID, or that of the first member of its replicated store.
	owner string
	// host or replica is set unless it is a named volume. The mount then only gives its name.
	host    cluster.HostData
	replica replicadata.Volume
}

// Of returns the plan for a state, without the volumes of the excluded names.
func Of(snap *cluster.Snapshot, facts Facts, excluded ...string) Plan {
	p := Plan{
		Devices: map[string]bool{}, Removed: map[string]bool{}, facts: facts, excluded: excluded, uses: map[string][]use{},
	}
	sizes := storedimages.Blobs(snap)
	for _, digest := range slices.Sorted(maps.Keys(sizes)) {
		p.Blobs = append(p.Blobs, archive.Blob{Digest: digest, Size: sizes[digest]})
	}
	for n := range snap.Nodes() {
		if len(n.Volumes()) >= cluster.MaxNodeVolumes {
			p.Missing = append(p.Missing, archive.Omission{What: "further volumes on " + n.Name(), Why: fmt.Sprintf(
				"a node reports only %d; remove those that you no longer need", cluster.MaxNodeVolumes)})
		}
	}
	stores := members.Find(snap.Services())
	var written []volumeplace.Place
	for _, s := range containerServices(snap) {
		written = append(written, p.addService(snap, s, stores)...)
	}
	all := places(snap, written)
	all = append(all, p.placesOfIdle(snap, all)...)
	var volumes []archive.Volume
	for _, place := range all {
		if v, isSaved := p.decide(snap, place); isSaved {
			volumes = append(volumes, v)
		}
	}
	for _, v := range p.withoutNested(volumes) {
		if p.Groups = p.join(p.Groups, v); snap.Node(v.NodeID) == nil {
			p.Removed[v.NodeID] = true
		}
	}
	for _, name := range excluded {
		if !hasName(all, name) {
			p.Warnings = append(p.Warnings, fmt.Sprintf("No node has a volume %q, which --exclude-volume names.", name))
		}
	}
	return p
}

// containerServices returns the services that have containers, by name.
func containerServices(snap *cluster.Snapshot) []*cluster.Service {
	byName := func(a, b *cluster.Service) int { return strings.Compare(a.Spec.Name, b.Spec.Name) }
	return slices.DeleteFunc(slices.SortedFunc(snap.Services(), byName), func(s *cluster.Service) bool {
		return s.Spec.TaskTemplate.ContainerSpec == nil
	})
}

// decide reports whether a volume is to be saved, or records why not.
func (p *Plan) decide(snap *cluster.Snapshot, place volumeplace.Place) (_ archive.Volume, isSaved bool) {
	v := archive.Volume{Name: place.Volume, NodeID: place.Node, Node: snap.NodeName(place.Node)}
	n, users := snap.Node(v.NodeID), p.uses[v.Name]
	down := n != nil && n.Status.State == swarm.NodeStateDown
	old, hint := volumeplace.UnrestoredOn(snap, place)
	u := decisiveUse(users)
	v.Node, v.Path, v.Target = cmp.Or(old, v.Node), u.host.Path, u.replica.Target
	o := Omit(v, "")
	switch {
	case slices.Contains(p.excluded, v.Name):
		o.Why, o.Cache, p.Excludes = "excluded by --exclude-volume", true, true
	case areExcluded(users):
		o.Why, o.Cache = "excluded by the label "+settings.BackupExclude.Label, true
		p.lackNestedMounts(users)
	case cluster.CreatedFolder(u.mount) != "": // it is within listed host data, or addMount has named it
		return v, false
	case old != "":
		p.Missing = append(p.Missing, p.Lack(v, "the recovery has not restored it; "+hint))
		return v, false
	case p.Devices[v.Name] && (n == nil || down || !n.ReportsVolumes()):
		o.Why = "its node is unreachable, and a service declares it as a directory, disk or export"
	case down && len(users) == 0 && wasHostData(snap, v.Name):
		o.Why = "it is a host path that no service mounts any more"
	case down && len(users) == 0 && reportedEmpty(n, v.Name):
		o.Why = "its node is down, but it was empty, and no service uses it"
	default:
		return v, true
	}
	p.LeftOut = append(p.LeftOut, o)
	return v, false
}

// decisiveUse returns a use that says what a volume is. For host data, only the services that list it count.
func decisiveUse(users []use) use {
	if len(users) == 0 {
		return use{}
	}
	return slices.MaxFunc(users, func(a, b use) int { return cmp.Compare(a.host.Path, b.host.Path) })
}

// areExcluded reports whether a volume has users, and all that count exclude it.
func areExcluded(users []use) bool {
	hostPath := decisiveUse(users).host.Path
	return len(users) > 0 && !slices.ContainsFunc(users, func(u use) bool {
		return u.host.Path == hostPath && !u.excluded()
	})
}

// reportedEmpty reports whether a node has last seen no file in a volume.
// Stored by 0.3: a size of 0 for minutes after the first write.
func reportedEmpty(n *cluster.Node, name string) bool {
	v, ok := n.Volume(name)
	return ok && v.Size == 0 && n.FeatureLevel() >= 3
}

// addService notes which volumes the service uses, and names its other data. It returns its written replica volumes.
func (p *Plan) addService(snap *cluster.Snapshot, s *cluster.Service, stores members.Stores) []volumeplace.Place {
	owner := s.ID
	if stores.Has(s.ID) {
		owner = stores[s.ID][0]
	}
	c := s.Spec.TaskTemplate.ContainerSpec
	if _, kept := cluster.StoredImage(c.Image); !kept {
		name, _, _ := strings.Cut(c.Image, "@")
		p.leaveOut("image "+name, WhyRegistry)
	}
	uses, written := p.addReplicaVolumes(snap, use{service: s, owner: owner})
	for _, h := range hostdata.Of(&s.Spec) {
		m := mount.Mount{Type: mount.TypeVolume, Source: h.Volume}
		uses = append(uses, use{service: s, owner: owner, mount: m, host: h})
	}
	for _, m := range p.facts.mounts(s) {
		u := use{service: s, owner: owner, mount: m}
		uses = append(uses, u)
		p.addMount(u)
	}
	unmatched := hostdata.Exclusions(&s.Spec)
	for _, u := range uses {
		unmatched = slices.DeleteFunc(unmatched, u.matches)
		for _, name := range u.names(snap) {
			if p.uses[name] = append(p.uses[name], u); device(u.mount) != "" && cluster.CreatedFolder(u.mount) == "" {
				p.Devices[name] = true
			}
		}
	}
	for _, text := range unmatched {
		p.Warnings = append(p.Warnings, unmatchedWarning(s, text))
	}
	return written
}

func unmatchedWarning(s *cluster.Service, exclusion string) string {
	return fmt.Sprintf("Service %s has no volume or mount %q, which its label %s names.",
		s.Spec.Name, exclusion, settings.BackupExclude.Label)
}

// addMount names a mount whose data is in no volume that can be saved.
func (p *Plan) addMount(u use) {
	s, m := u.service, u.mount
	what := fmt.Sprintf("%s in service %s", m.Target, s.Spec.Name)
	switch _, sent := cluster.SentFiles(m); {
	case sent, isAnonymous(m), isListed(s, m):
	case m.Type == mount.TypeTmpfs, u.excluded(), slices.Contains(p.excluded, m.Source):
	case p.facts.bindsData(m), cluster.CreatedFolder(m) != "":
		p.lack(s, m.Target, fmt.Sprintf("no deployment has listed %s yet; deploy the service with "+
			"'miniswarm stack deploy', and without a deploy key", cmp.Or(device(m), m.Source)))
	case m.Type == mount.TypeBind && hostdata.IsOnMedia(m.Source) && !m.ReadOnly:
		p.lack(s, m.Target, "to save "+m.Source+", name it in the label "+settings.BackupInclude.Label+
			", and deploy the stack")
	case m.Type == mount.TypeBind && hostdata.IsSystemPath(m.Source) && !hostdata.IsOnMedia(m.Source):
		p.leaveOut(m.Source, "part of the host's system")
	case m.Type == mount.TypeBind:
		p.leaveOut(m.Source+" of service "+s.Spec.Name, "on the host; if that is data, add '"+
			settings.BackupInclude.Label+": PATH' to the service's deploy.labels, and deploy its stack")
	case m.Type != mount.TypeVolume || !isOnDisk(m):
		p.leaveOut(what, "its data is not on the disk of a node")
	case device(m) != "" && m.ReadOnly:
		p.leaveOut(what, "it is "+device(m)+" of the host")
	case device(m) != "":
		p.lack(s, m.Target, "its volume's driver options point to "+device(m)+"; to save it, use a bind mount instead")
	}
}

// lack records data at a container path that cannot be saved.
func (p *Plan) lack(s *cluster.Service, target, why string) {
	p.Missing = append(p.Missing, lacking(s, target, why))
}

func lacking(s *cluster.Service, target, why string) archive.Omission {
	return archive.Omission{
		What: fmt.Sprintf("%s in service %s", target, s.Spec.Name),
		Why:  why + "; " + hostdata.HowToExclude(target, s.Spec.Name),
	}
}

func (p *Plan) leaveOut(what, why string) {
	if o := (archive.Omission{What: what, Why: why}); !slices.Contains(p.LeftOut, o) {
		p.LeftOut = append(p.LeftOut, o)
	}
}

// places returns where current data is or should be, in order. written has the replica volumes that should exist.
func places(snap *cluster.Snapshot, written []volumeplace.Place) (all []volumeplace.Place) {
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
	all = slices.DeleteFunc(all, func(p volumeplace.Place) bool { return isUnreportedReplicaVolume(snap, p) })
	all = append(all, written...)
	slices.SortFunc(all, func(a, b volumeplace.Place) int {
		return cmp.Or(strings.Compare(a.Volume, b.Volume), strings.Compare(a.Node, b.Node))
	})
	return slices.Compact(all)
}

// placesOfIdle returns where the services have had volumes that no node reports, as between the runs of a job. It names
// the volumes of which there is no trace.
func (p *Plan) placesOfIdle(snap *cluster.Snapshot, known []volumeplace.Place) (lost []volumeplace.Place) {
	for _, name := range slices.Sorted(maps.Keys(p.uses)) {
		decisive := decisiveUse(p.uses[name])
		isLocal := func(u use) bool { return volumeplace.IsLocal(u.mount) && u.replica.Name == "" && device(u.mount) == "" }
		if p.Devices[name] || areExcluded(p.uses[name]) || !slices.ContainsFunc(p.uses[name], isLocal) {
			continue
		}
		// An import, or a job's next run, takes the place of what was lost. Another replica's volume does not,
		// nor that of a global service on another node.
		replaced := hasName(known, name)
		nodes := slices.DeleteFunc(snap.Volume(name).Originals(), func(id string) bool {
			old, _ := volumeplace.UnrestoredOn(snap, volumeplace.Place{Volume: name, Node: id})
			return replaced && old == ""
		})
		for _, u := range p.uses[name] {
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
		isCreated := func(u use) bool { return cluster.CreatedFolder(u.mount) != "" } // by the first task
		switch {
		case replaced, len(nodes) > 0:
		case decisive.host.Path != "" && !slices.ContainsFunc(p.uses[name], isCreated):
			p.lack(decisive.service, decisive.host.Path, "no node reports it; start the service once")
		default:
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

func (u use) excluded() bool {
	if u.host.Path != "" {
		return hostdata.IsExcluded(&u.service.Spec, u.host)
	}
	return slices.ContainsFunc(hostdata.Exclusions(&u.service.Spec), u.matches)
}

// exclusion returns what the service's label needs to exclude the volume. Host data may have several mounts.
func (u use) exclusion() string {
	var targets []string
	for _, m := range u.service.Spec.TaskTemplate.ContainerSpec.Mounts {
		if hostdata.Contains(u.host, m) {
			targets = append(targets, m.Target)
		}
	}
	return cmp.Or(strings.Join(targets, ","), u.replica.Target, u.mount.Source)
}

// matches accepts the path in the container or on the host, the volume's name, and its name in the Compose file.
func (u use) matches(text string) bool {
	inStack := u.service.Spec.Labels[cluster.LabelStack] + "_" + text
	isPath := slices.Contains([]string{path.Clean(u.mount.Target), u.host.Path, device(u.mount)}, path.Clean(text))
	return isPath || text == u.mount.Source || inStack == u.mount.Source
}

// device returns the directory, disk or export behind a volume, "" if it has none.
func device(m mount.Mount) string { return driver(m).Options["device"] }

func isOnDisk(m mount.Mount) bool { return volumeplace.OnDisk(driver(m).Name, driver(m).Options) }

func driver(m mount.Mount) mount.Driver {
	if o := m.VolumeOptions; o != nil && o.DriverConfig != nil {
		return *o.DriverConfig
	}
	return mount.Driver{}
}
