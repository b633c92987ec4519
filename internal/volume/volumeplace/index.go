package volumeplace

import (
	"maps"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// This file tracks which nodes have each local volume, so that a replica can be placed with its data. Nodes report
// their volumes, but with a delay, and old nodes not at all. So tasks count as evidence too.

// Index has, for each name of a volume, what nodes and tasks say about it. It must be told of every change. Objects
// without local volumes cost next to nothing. An Index must not be used concurrently.
type Index struct {
	// uses is by name, then by node.
	uses map[string]map[string]*use
	// services has the ids of the services that mount a name in their first slot.
	services map[string]map[string]bool
	// writers has the ids of the services that may write to a name.
	writers map[string]map[string]bool
	// groups has the ids of the members of each placement group.
	groups map[GroupID]map[string]bool
	// tasks has what was counted for each task, by id.
	tasks map[string]evidence
}

// use is what is known about a volume on one node.
type use struct {
	reported bool
	// live counts the tasks that use the volume or are about to, ended those that have used it. Those in withdrawn were
	// told to stop before their start, and may still create it.
	live, withdrawn, ended int
	// claims counts by service the wanted tasks that are on the node or wait for it.
	claims map[string]int
}

// evidence is what one task says about its volumes.
type evidence struct {
	names         []string
	node, service string
	taskState
}

// taskState says in which counters of a [use] a task is included.
type taskState struct{ live, withdrawn, ended, claims bool }

// NewIndex returns the index of an empty cluster.
func NewIndex() *Index {
	return &Index{
		uses: make(map[string]map[string]*use), services: make(map[string]map[string]bool),
		writers: make(map[string]map[string]bool), groups: make(map[GroupID]map[string]bool),
		tasks: make(map[string]evidence),
	}
}

// IndexOf returns the index of a cluster. Its cost grows with the size of the cluster.
func IndexOf(snap *cluster.Snapshot) *Index {
	ix := NewIndex()
	for n := range snap.Nodes() {
		ix.SetNode(nil, n)
	}
	for s := range snap.Services() {
		ix.SetService(nil, s)
	}
	for t := range snap.Tasks() {
		ix.SetTask(t.ID, t)
	}
	return ix
}

// Len returns the number of entries, for tests that look for leaks.
func (ix *Index) Len() int {
	return len(ix.uses) + len(ix.services) + len(ix.writers) + len(ix.groups) + len(ix.tasks)
}

// edit changes the entry of a volume on a node, and drops the entry if nothing is left of it.
func (ix *Index) edit(name, node string, change func(*use)) {
	if ix.uses[name] == nil {
		ix.uses[name] = make(map[string]*use)
	}
	u := ix.uses[name][node]
	if u == nil {
		u = &use{claims: make(map[string]int)}
		ix.uses[name][node] = u
	}
	if change(u); !u.reported && u.live+u.withdrawn+u.ended+len(u.claims) == 0 {
		if delete(ix.uses[name], node); len(ix.uses[name]) == 0 {
			delete(ix.uses, name)
		}
	}
}

// SetNode observes a change of a node. old or new is nil if the node was added or removed.
func (ix *Index) SetNode(old, new *cluster.Node) {
	for i, n := range []*cluster.Node{old, new} {
		if n == nil {
			continue
		}
		for _, v := range n.Volumes() {
			ix.edit(v.Name, n.ID, func(u *use) { u.reported = i == 1 })
		}
	}
}

// SetService observes a change of a service. old or new is nil if the service was created or removed.
func (ix *Index) SetService(old, new *cluster.Service) {
	ix.listService(old, false)
	ix.listService(new, true)
}

func (ix *Index) listService(s *cluster.Service, isListed bool) {
	if s == nil {
		return
	}
	if g, isMember := GroupOf(&s.Spec); isMember {
		setListed(ix.groups, g.GroupID, s.ID, isListed)
	}
	for _, name := range writtenBy(s) {
		setListed(ix.writers, name, s.ID, isListed)
	}
	if Stays(s) {
		for _, name := range Names(Sample(s, 1), nil) {
			setListed(ix.services, name, s.ID, isListed)
		}
	}
}

// setListed adds an id to the set of a key, or removes it. It keeps no empty set.
func setListed[K comparable](sets map[K]map[string]bool, key K, id string, isListed bool) {
	if !isListed {
		if delete(sets[key], id); len(sets[key]) == 0 {
			delete(sets, key)
		}
		return
	}
	if sets[key] == nil {
		sets[key] = make(map[string]bool)
	}
	sets[key][id] = true
}

// SetTask observes a change of a task, and reports whether decisions may depend on it. t is nil if it was removed.
func (ix *Index) SetTask(id string, t *cluster.Task) (changed bool) {
	was := ix.tasks[id]
	var is evidence
	if t != nil && HasVolumes(t) {
		is = evidenceOf(t)
	}
	if is.node == was.node && is.taskState == was.taskState && slices.Equal(is.names, was.names) {
		return false
	}
	ix.count(was, -1)
	ix.count(is, 1)
	if ix.tasks[id] = is; is.node == "" {
		delete(ix.tasks, id)
	}
	return true
}

func evidenceOf(t *cluster.Task) evidence {
	e := evidence{names: Names(t, nil), node: Home(t), service: t.ServiceID}
	if e.node == "" {
		return evidence{}
	}
	if !t.Live() || !t.Wanted() {
		e.names = slices.DeleteFunc(e.names, func(name string) bool { return gaveUpVolume(t, name) })
	}
	if e.node == t.NodeID {
		e.live = usesVolumes(t)
		e.withdrawn, e.ended = t.Live() && !e.live, cluster.Terminal(t.Status.State)
	}
	e.claims = t.Wanted() && t.OneOff == nil && t.Status.State != swarm.TaskStateComplete
	return e
}

// usesVolumes reports whether an assigned task uses its volumes or is about to. One that was told to stop does so only
// if it had begun to start.
func usesVolumes(t *cluster.Task) bool {
	if !t.Live() {
		return false
	}
	return t.Wanted() || !cluster.Before(t.Status.State, swarm.TaskStateStarting)
}

// Assume counts a task as a user of its volumes on a node, until undo is called. It is for decisions that are not
// stored yet. A task that is not assigned only waits for the node.
func (ix *Index) Assume(t *cluster.Task, node string, assigned bool) (undo func()) {
	e := evidence{names: Names(t, nil), node: node, service: t.ServiceID}
	e.live, e.claims = assigned, true
	ix.count(e, 1)
	return func() { ix.count(e, -1) }
}

func (ix *Index) count(e evidence, delta int) {
	if e.node == "" {
		return
	}
	for _, name := range e.names {
		ix.edit(name, e.node, func(u *use) {
			if e.live {
				u.live += delta
			}
			if e.withdrawn {
				u.withdrawn += delta
			}
			if e.ended {
				u.ended += delta
			}
			if e.claims {
				if u.claims[e.service] += delta; u.claims[e.service] == 0 {
					delete(u.claims, e.service)
				}
			}
		})
	}
}

// InUse reports whether a task uses one of the volumes on the node.
func (ix *Index) InUse(names []string, node string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		u := ix.uses[name][node]
		return u != nil && u.live > 0
	})
}

// has reports whether the node has or had the volume. u may be nil, and n is nil for a removed node.
func (u *use) has(n *cluster.Node) bool {
	if u == nil {
		return false
	}
	if u.reported || u.live > 0 {
		return true
	}
	if n == nil || !n.ReportsVolumes() {
		return true // without a report, every task is evidence
	}
	// A withdrawn task may still create the volume. But it never started, so it is no reason to wait for a down node.
	return u.withdrawn > 0 && n.Status.State != swarm.NodeStateDown
}

// holders returns the ordered ids of the nodes that have current data under the name. Some may have been removed.
func (ix *Index) holders(snap *cluster.Snapshot, name string) (nodes []string) {
	v := snap.Volume(name)
	for id, u := range ix.uses[name] {
		if u.has(snap.Node(id)) {
			nodes = append(nodes, v.Follow(id))
		}
	}
	if v != nil {
		for _, o := range v.Outdated {
			nodes = append(nodes, o.MovedTo)
		}
		nodes = append(nodes, v.Expected()...)
		for _, c := range v.Copies {
			if from := v.Follow(c.From); !c.Taken.IsZero() && snap.Node(from) == nil {
				nodes = append(nodes, from)
			}
		}
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// claimants returns the ordered ids of the services whose tasks use the volume on the node, or wait for it.
func (ix *Index) claimants(snap *cluster.Snapshot, name, node string) (services []string) {
	add := func(id string) {
		if u := ix.uses[name][id]; u != nil {
			services = slices.AppendSeq(services, maps.Keys(u.claims))
		}
	}
	add(node)
	if v := snap.Volume(name); v != nil {
		for _, o := range v.Outdated {
			if o.MovedTo == node {
				add(o.Node)
			}
		}
	}
	slices.Sort(services)
	return slices.Compact(services)
}
