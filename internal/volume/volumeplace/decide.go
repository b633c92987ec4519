package volumeplace

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/network/nodenetwork"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file decides where a task with local volumes may run, so that it does not start without its data. Its home is
// the node on which its slot has run (home.go), and a holder is a node with current data under a volume's name. After a
// move, Follow gives the data's new node, and the old one is barred. Held means that a move keeps tasks stopped. A
// placement group is a set of services that share one node.

// Destination says where a task may run. The zero value leaves that to the scheduler.
type Destination struct {
	// Node is the only node for the task, because it has Volume or the placement group named Group.
	Node, Volume, Group string
	// Wait is why the task must not start, whatever the nodes have free.
	Wait string
	// Cause is set for the kinds of Wait on which later decisions depend.
	Cause cluster.Cause
	// Prefer is a node that the task should get if it fits there.
	Prefer string
	// Avoid has constraints that the scheduler must add. Suit has those of other services that will need the node too.
	Avoid, Suit []string
	// MissingPaths names the sources of bind mounts because of which Avoid excludes nodes.
	MissingPaths string
	// Left has the volumes with data that the task starts without.
	Left []Place
	// Alike is set if the service's other replicas without a home get the same destination.
	Alike bool
}

// Place is a volume on a node.
type Place struct{ Volume, Node string }

// decision has the facts for one destination.
type decision struct {
	*Index
	snap    *cluster.Snapshot
	service *cluster.Service
	task    *cluster.Task
	// volumes pin the task. The others only take it along when they are moved.
	volumes, others []volume
	constraints     []scheduler.Constraint
	// home is the node on which the task's slot has run, "" if there is none.
	home string
	job  bool
	left []Place
}

// Decide returns where a task of a replicated service or job may run.
func (ix *Index) Decide(snap *cluster.Snapshot, s *cluster.Service, t *cluster.Task) Destination {
	v := ix.byVolumes(snap, s, t)
	if g, isMember := GroupOf(&s.Spec); isMember {
		return ix.withGroup(snap, g, t, v).WithSources(snap, s, t, ix.Members(snap, g.GroupID)...)
	}
	return withMovedPaths(snap, &s.Spec, v).WithSources(snap, s, t)
}

// byVolumes returns where the task's own volumes let it run.
func (ix *Index) byVolumes(snap *cluster.Snapshot, s *cluster.Service, t *cluster.Task) Destination {
	if !HasVolumes(t) {
		return Destination{}
	}
	// The pin to a bridge's node is not the user's decision, so it has no say in which data is the task's.
	constraints, _ := scheduler.ParseConstraints(nodenetwork.WithoutPin(&t.Spec))
	d := decision{
		Index: ix, snap: snap, service: s, task: t, constraints: constraints,
		home: t.Labels[cluster.LabelVolumeNode], job: s.Spec.Mode.ReplicatedJob != nil,
	}
	for _, vol := range volumesOf(t, nil) {
		if vol.pins(snap, s, t) {
			d.volumes = append(d.volumes, vol)
		} else {
			d.others = append(d.others, vol)
		}
	}
	v := d.withMoves()
	if isPinned := Stays(s) || len(d.volumes) > 0; isPinned && v.Wait == "" {
		moved := v.Prefer
		v = d.withData()
		v.Prefer = cmp.Or(moved, v.Prefer)
	}
	if v.Wait != "" {
		return v
	}
	v.Left = d.left
	if v.Node != "" {
		return v
	}
	for _, vol := range slices.Concat(d.volumes, d.others) {
		if vol.kind == ofReplica {
			continue // without its data, the replica gets a volume of another name
		}
		for _, id := range BarredNodes(snap.Volume(vol.name)) {
			v.Avoid = append(v.Avoid, "node.id!="+id)
		}
	}
	return v
}

// parsed returns the constraints of a spec. As for the scheduler, a list that does not parse is empty.
func parsed(spec *swarm.TaskSpec) []scheduler.Constraint {
	list, _ := scheduler.ParseConstraints(constraintsOf(spec))
	return list
}

func meets(n *cluster.Node, constraints []scheduler.Constraint) bool {
	return !slices.ContainsFunc(constraints, func(c scheduler.Constraint) bool { return !c.Matches(n) })
}

// takesTasks reports whether the node is up and active.
func takesTasks(n *cluster.Node) bool {
	return n != nil && n.Status.State == swarm.NodeStateReady && n.Spec.Availability == swarm.NodeAvailabilityActive
}

// severalReplicas reports whether the service has a volume of a name on each of its nodes.
func severalReplicas(s *cluster.Service) bool {
	if isGlobal(&s.Spec) {
		return true
	}
	isScaled := s.Spec.Mode.Replicated != nil && Concurrency(&s.Spec) > 1
	return isScaled && !InGroup(s) // the replicas in a placement group share one node
}

// isGlobal reports whether a spec is that of a global service or a global job.
func isGlobal(spec *swarm.ServiceSpec) bool {
	return spec.Mode.Global != nil || spec.Mode.GlobalJob != nil
}

// isJob reports whether a spec is that of a replicated or a global job.
func isJob(spec *swarm.ServiceSpec) bool {
	return spec.Mode.ReplicatedJob != nil || spec.Mode.GlobalJob != nil
}

func whileMoving(volume string) Destination {
	return Destination{Wait: statuscode.VolumeMoving.Text(volume), Cause: cluster.CauseVolumeMoving}
}

// withMoves decides by the volumes that the task need not stay with. It goes along when users move one.
func (d *decision) withMoves() (v Destination) {
	for _, vol := range d.others {
		switch moved := d.snap.Volume(vol.name); {
		case moved.Held(d.home), moved.Held(moved.Follow(d.home)):
			return whileMoving(vol.name)
		case moved == nil:
			continue
		case vol.kind == onHost && d.home == "" && len(moved.Outdated) > 0: // other nodes lack the path
			v.Prefer = moved.Outdated[0].MovedTo
		case v.Prefer == "" || moved.OutdatedOn(d.home): // a volume that has left the home node takes precedence
			v.Prefer = moved.Follow(d.home)
		}
	}
	return v
}

// withData decides for a task that goes where its volumes are.
func (d *decision) withData() Destination {
	var common []string // the nodes that have all volumes that exist
	var all []Place
	own := false      // the task has a name to itself
	onlyReads := true // all that it finds are data sets
	for _, vol := range d.volumes {
		sole := vol.ofSlot || !severalReplicas(d.service)
		own = own || sole
		nodes, moving := d.nodesFor(vol.name, sole)
		onlyReads = onlyReads && (len(nodes) == 0 || d.isOnlyRead(vol))
		if moving {
			return whileMoving(vol.name)
		}
		if len(all) == 0 {
			common = slices.Clone(nodes)
		} else if len(nodes) > 0 {
			common = slices.DeleteFunc(common, func(id string) bool { return !slices.Contains(nodes, id) })
		}
		for _, id := range nodes {
			all = append(all, Place{vol.name, id})
		}
	}
	switch {
	case len(all) > 0 && len(common) == 0:
		if i := slices.IndexFunc(all, func(p Place) bool { return d.snap.Node(p.Node) == nil }); i >= 0 {
			return d.on(all[i]) // nothing can be moved from there
		}
		return Destination{Wait: d.apart(all)}
	case len(common) > 1 && onlyReads:
		return d.anyOf(all[0].Volume, common)
	case len(all) > 0:
		return d.oneOf(common, all)
	}
	if !own {
		if p, ok := d.unclaimed(); ok {
			return d.on(p)
		}
	}
	// The node may not have reported yet, or the name depends on the node.
	if p := (Place{First(d.task.Spec.ContainerSpec), d.home}); d.home != "" && !d.job && len(d.left) == 0 {
		if len(d.volumes) > 0 {
			p.Volume = d.volumes[0].name
		}
		if !d.isExcludedAndEmpty(d.home) {
			return d.on(p)
		}
	}
	if !own {
		return Destination{Alike: d.home == ""}
	}
	return Destination{Prefer: cmp.Or(d.lastUsed(), d.linkedNode()), Suit: d.constraintsOfSharers()}
}

// nodesFor returns the nodes whose volume of that name may be the task's. Unless the task is the sole replica with the
// name, only its home counts.
func (d *decision) nodesFor(name string, sole bool) (nodes []string, moving bool) {
	v := d.snap.Volume(name)
	if copies := d.copiesOf(name); len(copies) > 0 {
		return copies, slices.ContainsFunc(copies, v.Held)
	}
	if d.home != "" && !d.job {
		home := v.Follow(d.home)
		n := d.snap.Node(home)
		switch {
		case v.Held(home):
			return nil, true
		case home == d.home && d.hasNothingAtHome(n, name, v):
			// The volume is new in the spec, or was removed there.
		case gaveUpVolume(d.task, name), d.isExcludedAndEmpty(home):
		default:
			return []string{home}, false
		}
	}
	if !sole {
		return nil, false
	}
	nodes = d.existing(name)
	if slices.ContainsFunc(nodes, v.Held) {
		return nil, true
	}
	var kept []string
	for _, id := range nodes {
		if !d.keptApart(name, id) && !d.isExcludedAndEmpty(id) {
			kept = append(kept, id)
		}
	}
	for _, id := range nodes {
		if len(kept) == 0 && !d.empty(id) {
			d.left = append(d.left, Place{name, id})
		}
	}
	return d.inUse(name, kept), false
}

// hasNothingAtHome reports whether the task's home node n is known to lack a volume, and the task need not wait for
// that data. v is the cluster's record of the volume. Both n and v may be nil.
func (d *decision) hasNothingAtHome(n *cluster.Node, name string, v *cluster.Volume) bool {
	if n == nil || !n.ReportsVolumes() {
		return false
	}
	if d.uses[name][d.home].has(n) {
		return false
	}
	isRecoverable := slices.Contains(v.Expected(), d.home) && RecoveryHint(d.snap, Place{name, d.home}) != ""
	return !isRecoverable
}

// isExcludedAndEmpty reports whether the constraints keep the task from a node on which it is known to have no data.
func (d *decision) isExcludedAndEmpty(id string) bool {
	n := d.snap.Node(id)
	if n == nil || meets(n, d.constraints) || !hasReliableSizes(n) {
		return false
	}
	return !slices.ContainsFunc(Names(d.task, n), func(name string) bool {
		if v, has := n.Volume(name); has {
			return v.Size != 0 || d.InUse([]string{name}, id)
		}
		return !d.hasNothingAtHome(n, name, d.snap.Volume(name)) || d.snap.Volume(name).Follow(d.home) != d.home
	})
}

// inUse returns those of the nodes on which a service with one replica uses the volume and the task may run, or all if
// there are none. What earlier tasks have left under the name elsewhere is not that service's data.
func (d *decision) inUse(name string, nodes []string) []string {
	hasReplica := func(id string) bool { return slices.Contains(d.claimants(d.snap, name, id), d.service.ID) }
	if i := slices.IndexFunc(nodes, hasReplica); i >= 0 && !d.job && InGroup(d.service) {
		return nodes[i : i+1]
	}
	used := slices.DeleteFunc(slices.Clone(nodes), func(id string) bool {
		if n := d.snap.Node(id); n != nil && !meets(n, d.constraints) {
			return true
		}
		return !slices.ContainsFunc(d.users(name, id), func(s *cluster.Service) bool { return !severalReplicas(s) })
	})
	if len(used) == 0 {
		return nodes
	}
	return used
}

// existing returns the holders of a volume. A removed node counts while it is the only holder or another service waits
// for it, and until the user gives up its data.
func (d *decision) existing(name string) []string {
	nodes := d.withoutMissing(name, d.holders(d.snap, name))
	removed := func(id string) bool { return d.snap.Node(id) == nil }
	isGivenUp := gaveUp(d.task) || gaveUpVolume(d.task, name)
	if len(nodes) == 0 && d.job && !isGivenUp {
		if home := d.snap.Volume(name).Follow(d.home); home != "" && removed(home) {
			nodes = []string{home}
		}
	}
	others := slices.ContainsFunc(nodes, func(id string) bool { return !removed(id) })
	return slices.DeleteFunc(nodes, func(id string) bool {
		switch {
		case !removed(id):
			return false
		case len(d.users(name, id)) > 0:
			return isGivenUp && !d.job // a job has nothing to do before that service runs again
		}
		return others || isGivenUp
	})
}

// users returns the other services, without jobs, that use the volume on a node or wait for it.
func (d *decision) users(name, node string) (users []*cluster.Service) {
	for _, id := range d.claimants(d.snap, name, node) {
		s := d.snap.Service(id)
		if s != nil && id != d.service.ID && !isJob(&s.Spec) {
			users = append(users, s)
		}
	}
	return users
}

// excludesByName reports whether a constraint on the id or the hostname of nodes excludes a node.
func excludesByName(constraints []scheduler.Constraint, n *cluster.Node) bool {
	return slices.ContainsFunc(constraints, func(c scheduler.Constraint) bool {
		return (strings.EqualFold(c.Key, "node.id") || strings.EqualFold(c.Key, "node.hostname")) && !c.Matches(n)
	})
}

// keptApart reports whether the volume on the node belongs to a service with which the task is not meant to share a
// node, as a primary database and its standby have the same name for different data.
func (d *decision) keptApart(name, id string) bool {
	n := d.snap.Node(id)
	if n == nil || d.job || meets(n, d.constraints) {
		return false
	}
	return slices.ContainsFunc(d.users(name, id), func(s *cluster.Service) bool {
		theirs := parsed(&s.Spec.TaskTemplate)
		suitsBoth := func(n *cluster.Node) bool { return meets(n, theirs) && meets(n, d.constraints) }
		return meets(n, theirs) && (excludesByName(d.constraints, n) || len(theirs) > 0 && !d.anyNode(suitsBoth))
	})
}

func (d *decision) anyNode(f func(*cluster.Node) bool) bool {
	for n := range d.snap.Nodes() {
		if f(n) {
			return true
		}
	}
	return false
}

// oneOf chooses among nodes that each have all of the task's volumes.
func (d *decision) oneOf(nodes []string, all []Place) Destination {
	name := all[0].Volume
	narrow := func(keep func(id string) bool) {
		if kept := slices.DeleteFunc(slices.Clone(nodes), func(id string) bool { return !keep(id) }); len(kept) > 0 {
			nodes = kept
		}
	}
	usedBySeveral := func(id string) bool {
		return slices.ContainsFunc(d.volumes, func(v volume) bool {
			return slices.ContainsFunc(d.users(v.name, id), severalReplicas)
		})
	}
	hasData := func(id string) bool { return !d.empty(id) }
	noData := !slices.ContainsFunc(nodes, hasData) // also on nodes that a constraint excludes
	if len(nodes) > 1 {
		narrow(func(id string) bool { n := d.snap.Node(id); return n == nil || meets(n, d.constraints) })
		narrow(func(id string) bool { return id == d.snap.Volume(name).Follow(d.home) })
	}
	if n := d.snap.Node(nodes[0]); n != nil && !meets(n, d.constraints) { // it waits, and should name the data in use
		narrow(func(id string) bool { return len(d.users(name, id)) > 0 })
	}
	// A service on several nodes has made a volume on each. Those that have stayed empty are no rivals.
	if len(nodes) > 1 && !slices.ContainsFunc(nodes, func(id string) bool { return !usedBySeveral(id) }) {
		if narrow(func(id string) bool { return d.size(id) > 0 }); d.size(nodes[0]) == 0 {
			narrow(func(id string) bool { return takesTasks(d.snap.Node(id)) })
			nodes = nodes[:1]
		}
	}
	// A task that was removed before its start may have left an empty volume.
	if narrow(hasData); noData {
		narrow(func(id string) bool { return takesTasks(d.snap.Node(id)) })
		nodes = nodes[:1]
	}
	if len(nodes) > 1 {
		return Destination{Wait: d.ambiguous(name, nodes)}
	}
	if !d.reports(Place{name, nodes[0]}) && d.home == "" { // another service is about to start there with nothing
		others := slices.DeleteFunc(all, func(p Place) bool { return !d.reports(p) || p.Node == nodes[0] })
		d.left = append(d.left, others...)
	}
	return d.on(Place{name, nodes[0]})
}

func (d *decision) reports(p Place) bool {
	u := d.uses[p.Volume][p.Node]
	return u != nil && u.reported
}

// empty reports whether a node is known to have no data in the task's volumes.
func (d *decision) empty(id string) bool { return d.unusedWithSize(id, 0) }

// mayTurnOutEmpty reports whether a node has yet to measure the task's volumes, which no task uses.
func (d *decision) mayTurnOutEmpty(id string) bool { return d.unusedWithSize(id, cluster.UnknownSize) }

func (d *decision) unusedWithSize(id string, size int64) bool {
	n := d.snap.Node(id)
	if !hasReliableSizes(n) {
		return false
	}
	return !slices.ContainsFunc(d.volumes, func(vol volume) bool {
		v, has := n.Volume(vol.name)
		return !has || v.Size != size || d.uses[vol.name][id].live > 0
	})
}

// hasReliableSizes reports whether the volume sizes in a node's report are current. n may be nil.
func hasReliableSizes(n *cluster.Node) bool {
	if n == nil || n.FeatureLevel() < 3 { // Stored by 0.3: a size of 0 for minutes after the first write
		return false
	}
	return n.Status.State == swarm.NodeStateReady && !n.EngineGone()
}

// size returns the bytes that the task's volumes are known to have on a node.
func (d *decision) size(id string) (bytes int64) {
	if n := d.snap.Node(id); n != nil {
		for _, vol := range d.volumes {
			v, _ := n.Volume(vol.name)
			bytes += max(v.Size, 0)
		}
	}
	return bytes
}

// unclaimed returns a volume for one of several replicas that no other replica of the service has: one that can be
// used now if there is one, and of these the largest.
func (d *decision) unclaimed() (best Place, ok bool) {
	var free, excluded []Place
	bridgeNode := nodenetwork.NodeOf(&d.task.Spec)
	for _, vol := range d.volumes {
		if bridgeNode != "" && slices.Contains(d.claimants(d.snap, vol.name, bridgeNode), d.service.ID) {
			continue // all replicas share that one
		}
		for _, id := range d.holders(d.snap, vol.name) {
			switch n := d.snap.Node(id); {
			case n == nil || slices.Contains(d.claimants(d.snap, vol.name, id), d.service.ID):
			case meets(n, d.constraints):
				free = append(free, Place{vol.name, id})
			case len(d.users(vol.name, id)) == 0:
				excluded = append(excluded, Place{vol.name, id})
			}
		}
	}
	if len(free) == 0 {
		if d.home == "" {
			d.left = append(d.left, excluded...)
		}
		return best, false
	}
	unusable := func(p Place) int {
		if takesTasks(d.snap.Node(p.Node)) {
			return 0
		}
		return 1
	}
	return slices.MinFunc(free, func(a, b Place) int {
		return cmp.Or(unusable(a)-unusable(b), cmp.Compare(d.size(b.Node), d.size(a.Node)))
	}), true
}

// on returns the destination for a task whose data is on a node.
func (d *decision) on(p Place) Destination {
	v := Destination{Node: p.Node, Volume: p.Volume}
	n := d.snap.Node(p.Node)
	switch why, outdated := Barred(d.snap, d.task, p.Node); {
	case outdated && n == nil && !d.snap.Volume(p.Volume).OutdatedOn(p.Node): // only its other volumes were saved
		v.Wait, v.Cause = d.lost(p), cluster.CauseVolumeLost
	case outdated:
		v.Wait = statuscode.VolumeUndecided.Text(why + "; 'miniswarm volume ls' shows where its volumes are")
	case why != "":
		v.Wait, v.Cause = why, cluster.CauseVolumeMoving
	case n == nil:
		v.Wait, v.Cause = d.lost(p), cluster.CauseVolumeLost
	case d.missing(p.Node) != "":
		v.Wait, v.Cause = d.missing(p.Node), cluster.CauseVolumeMissing
	case !meets(n, parsed(&d.task.Spec)):
		v.Wait = d.excluded(p)
	}
	return v
}

// lastUsed returns a node on which a task has had one of the volumes although the node does not report it (yet).
func (d *decision) lastUsed() string {
	for _, vol := range d.volumes {
		for _, id := range slices.Sorted(maps.Keys(d.uses[vol.name])) {
			if d.uses[vol.name][id].ended > 0 && d.snap.Node(id) != nil {
				return id
			}
		}
	}
	return ""
}
