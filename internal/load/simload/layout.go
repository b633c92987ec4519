package simload

import (
	"cmp"
	"maps"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/load/queueing"
)

// layout is a cluster as the queueing model sees it. Rounds (simulated seconds) share it until the cluster or a load
// changes.
type layout struct {
	Cluster
	// nodes has the ids of the ready nodes, and cores their sizes.
	nodes []string
	cores []float64
	// loads has those whose services exist, and tasks the ids of the replicas of each.
	loads []serviceLoad
	tasks [][]string
}

func (l *layout) fits(c Cluster, loads []serviceLoad) bool {
	return l.Snapshot.Index() == c.Snapshot.Index() && maps.Equal(l.Silent, c.Silent) && slices.Equal(l.loads, loads)
}

// nextRound returns the round that begins with the queues of the last one, which may be nil.
func nextRound(last *round, c Cluster, loads []serviceLoad) *round {
	if last != nil && last.fits(c, loads) {
		next := &round{last.layout, slices.Clone(last.services)}
		for i := range next.services {
			s := &next.services[i]
			s.Replicas, s.Lost, s.Handed = slices.Clone(s.Replicas), 0, 0
		}
		return next
	}
	next, index := &round{layout: &layout{Cluster: c, loads: loads}}, map[string]int{}
	for n := range c.Snapshot.Nodes() {
		if n.Status.State == swarm.NodeStateReady {
			index[n.ID] = len(next.nodes)
			next.nodes = append(next.nodes, n.ID)
			next.cores = append(next.cores, cmp.Or(float64(n.Description.Resources.NanoCPUs)/1e9, 1))
		}
	}
	for _, g := range loads {
		s := queueing.Service{Load: g.load, LeastBusy: hasDomain(c.Snapshot.Service(g.serviceID))}
		var ids []string
		for t := range c.Snapshot.TasksOfService(g.serviceID) {
			if node, ready := index[t.NodeID]; ready && t.Running() {
				ids = append(ids, t.ID)
				s.Replicas = append(s.Replicas, queueing.Replica{Node: node, Limit: limitOf(t), Dead: c.Silent[t.NodeID]})
			}
		}
		if last != nil {
			last.handOver(g.serviceID, &s, ids, c)
		}
		next.services, next.tasks = append(next.services, s), append(next.tasks, ids)
	}
	return next
}

func hasDomain(s *cluster.Service) bool { return s.Spec.Labels[cluster.LabelDomain] != "" }

func limitOf(t *cluster.Task) float64 {
	if r := t.Spec.Resources; r != nil && r.Limits != nil {
		return float64(r.Limits.NanoCPUs) / 1e9
	}
	return 0
}

// handOver carries this round's request queues over to s, the service in the next round, whose tasks have the ids. The
// queue of a replica that is gone is lost if the replica failed, and otherwise passed to the others.
func (r *round) handOver(serviceID string, s *queueing.Service, ids []string, c Cluster) {
	i := indexOf(r.loads, serviceID)
	if i < 0 {
		return
	}
	index := make(map[string]int, len(ids))
	for j, id := range ids {
		index[id] = j
	}
	for j, id := range r.tasks[i] {
		old, t := r.services[i].Replicas[j], c.Snapshot.Task(id)
		switch k, stays := index[id]; {
		case stays:
			s.Replicas[k].Queue, s.Replicas[k].Doomed, s.Replicas[k].Available = old.Queue, old.Doomed, old.Available
		case c.Silent[r.nodes[old.Node]] || t != nil && t.Status.State == swarm.TaskStateFailed:
			s.Lost += old.Queue
		default:
			s.Handed += old.Queue
		}
	}
}
