package scheduler

import (
	"cmp"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

// This is the scheduler without indexes and caches: it checks and sorts all nodes for every group.
// TestPlacesLikeReference requires the same placements and the same explanations of the real one.

// plainGroup is a group while it is placed.
type plainGroup struct {
	task     *cluster.Task // one of its tasks
	left     int           // how many have no node yet
	assigned []*cluster.Task
	// excluded counts nodes by the first filter that they fail. Tasks that get no node show these counts. As in Swarm,
	// they restart whenever a node passes.
	excluded map[Filter]int
}

// plainNode is a node with what its tasks leave free.
type plainNode struct {
	*cluster.Node
	freeCPU, freeMemory int64
	generic             genericPool // such as GPUs
	hostPorts           []string    // in use
	service, total      int         // active tasks: of the group's service, and of all services
	failures            int         // of this version of the service, within five minutes
}

// place is the whole algorithm.
func (p *plainGroup) place(nodes []*plainNode) {
	candidates := p.filter(nodes)
	if placement := p.task.Spec.Placement; placement != nil && len(placement.Preferences) > 0 {
		p.spread(p.tree(nodes, candidates), p.left) // calls fill for each leaf
		return
	}
	p.fill(candidates, p.left)
}

// filter returns the candidates.
func (p *plainGroup) filter(nodes []*plainNode) (candidates []*plainNode) {
	for _, x := range nodes {
		if f := x.firstFailed(p.task); f != filterNone {
			p.excluded[f]++
			continue
		}
		candidates = append(candidates, x)
	}
	if len(candidates) > 0 {
		clear(p.excluded)
	}
	return candidates
}

// firstFailed checks the filters in their order. All nodes are of one version here, so the feature level is left out.
func (x *plainNode) firstFailed(t *cluster.Task) Filter {
	placement := cmp.Or(t.Spec.Placement, &swarm.Placement{})
	labels := cmp.Or(t.Spec.ContainerSpec, &swarm.ContainerSpec{}).Labels
	isInUse := func(port string) bool { return slices.Contains(x.hostPorts, port) }
	switch {
	case x.Status.State != swarm.NodeStateReady, x.Spec.Availability != swarm.NodeAvailabilityActive:
		return FilterReady
	case !x.hasFree(reservedBy(t)):
		return FilterResource
	case !x.hasLogDriver(t.Spec.LogDriver):
		return FilterPlugin
	case !x.meets(placement.Constraints):
		return FilterConstraint
	case len(placement.Platforms) > 0 && !x.isOneOf(placement.Platforms):
		return FilterPlatform
	case usesMeshOrOverlay(t) && x.NoDataPlane:
		return FilterDataPlane
	case labels[cluster.LabelPrivileged] == "true" && !x.allows("privileged"):
		return FilterPrivileged
	case labels[cluster.LabelDevices] != "" && !x.allows("devices"):
		return FilterDevices
	case labels[cluster.LabelGPUs] != "" && !x.allows("gpus"):
		return FilterGPUs
	case slices.ContainsFunc(hostPortsOf(t), isInUse):
		return FilterHostPort
	case placement.MaxReplicas > 0 && x.service >= int(placement.MaxReplicas):
		return FilterMaxReplicas
	}
	return filterNone
}

func (x *plainNode) hasFree(r swarm.Resources) bool {
	if r.NanoCPUs == 0 && r.MemoryBytes == 0 && len(r.GenericResources) == 0 {
		return true // a task that reserves nothing fits even on an overcommitted node
	}
	return r.NanoCPUs <= x.freeCPU && r.MemoryBytes <= x.freeMemory && x.generic.has(r.GenericResources)
}

// isBetter is Swarm's ranking. Free resources play no part in it.
func (x *plainNode) isBetter(y *plainNode) bool {
	oneKeepsFailing := x.failures >= 5 || y.failures >= 5
	if oneKeepsFailing && x.failures != y.failures {
		return x.failures < y.failures
	}
	if x.service != y.service {
		return x.service < y.service
	}
	return x.total < y.total
}

func byRankAndID(x, y *plainNode) int {
	switch {
	case x.isBetter(y):
		return -1
	case y.isBetter(x):
		return 1
	}
	return cmp.Compare(x.ID, y.ID)
}

// fill hands out up to want tasks, and returns how many.
func (p *plainGroup) fill(candidates []*plainNode, want int) (done int) {
	want = min(want, p.left)
	if want <= 0 || len(candidates) == 0 {
		return 0
	}
	// The nodes are sorted only once, although every task changes the rank of its node.
	ranking := slices.SortedFunc(slices.Values(candidates), byRankAndID)

	// Go down the ranking.
	for i := 0; ; {
		p.give(ranking[i])
		done++
		if done == want || i == len(ranking)-1 {
			break // so the last node gets only one task
		}
		switch {
		case ranking[i+1].isBetter(ranking[i]):
			i++
		case ranking[i].firstFailed(p.task) != filterNone: // it is full
			ranking = slices.Delete(ranking, i, i+1)
		}
		clear(p.excluded)
	}

	// Go round robin, from the top of the ranking.
	for done < want && len(ranking) > 0 {
		x := ranking[0]
		ranking = ranking[1:]
		if f := x.firstFailed(p.task); f != filterNone {
			p.excluded[f]++
			continue
		}
		clear(p.excluded)
		p.give(x)
		done++
		ranking = append(ranking, x)
	}
	return done
}

// give assigns one task to a node.
func (p *plainGroup) give(x *plainNode) {
	t := *p.task
	t.NodeID = x.ID
	t.Status.State = swarm.TaskStateAssigned
	t.GenericResources = x.generic.choose(reservedBy(&t).GenericResources)
	x.count(&t, t.ServiceID)
	p.assigned = append(p.assigned, &t)
	p.left--
}

// count adds one of the node's tasks, old or new. serviceID is the group's service.
func (x *plainNode) count(t *cluster.Task, serviceID string) {
	if cluster.Before(t.Status.State, swarm.TaskStateAssigned) || cluster.Terminal(t.Status.State) {
		return
	}
	x.freeCPU -= reservedBy(t).NanoCPUs
	x.freeMemory -= reservedBy(t).MemoryBytes
	x.generic.take(t.GenericResources)
	x.hostPorts = append(x.hostPorts, hostPortsOf(t)...)
	if !t.Wanted() {
		return // a task that is stopping holds its resources, but is no longer active
	}
	x.total++
	if t.ServiceID == serviceID {
		x.service++
	}
}
