package sizing

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sort"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/load/queueing"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// This file does capacity planning: it searches for the machines and replicas that a service needs for its peak load,
// with and without a node failure. Each size is tried in a copy of the simulated cluster (a world). A frame is that
// cluster's state at one step.

const (
	// Comfortable is the target utilization of the CPU time that replicas can get, as in the advice of package
	// bottleneck.
	Comfortable = 0.7
	// mostBusy allows for the rounding of a replica that is exactly that busy.
	mostBusy = Comfortable + 0.002
	// The bounds of the search.
	maxAdded    = 1024
	maxReplicas = 20_000
	// tryTime is how long a size is tried, and settleTime how long the cluster may take to get there.
	tryTime    = 5 * time.Second
	settleTime = time.Minute
)

const tooLittleTime = "replicas stay on nodes that have too little CPU time"

// Size is a number of replicas and machines that can serve a load. If none can, Obstacle gives the reason.
type Size struct {
	// Machines counts the nodes that take tasks, and Added those among them that the cluster lacks.
	Replicas, Machines, Added int
	Obstacle                  string `json:",omitempty"`
}

// Need is what a load needs.
type Need struct {
	// Rate is the requests a second at the load's peak, and Cores the CPU time that they take.
	Rate, Cores float64
	// Like is the hostname of the node that added machines resemble, and LikeCores its size.
	Like      string
	LikeCores float64
	// Whole is for a cluster in which all nodes work, and OneLost for one that loses a node.
	Whole, OneLost Size
}

// search tries sizes of one service.
type search struct {
	ctx context.Context
	// emptied is the cluster without the service's replicas, and with a leader that never fails.
	emptied *simulate.World
	service *cluster.Service
	load    queueing.Load
	like    *cluster.Node
	// machines is the number of nodes that take tasks, and fewest that of the replicas that their limits allow.
	machines, fewest int
	// lacking is the number of added machines below which the cluster has too few cores.
	lacking int
}

// Needs searches for the fewest machines, and then few replicas, with which a service bears the peak of its load in a
// frame. The scheduler places the replicas from scratch. Other services stay as they are, with their loads.
func Needs(ctx context.Context, f simulate.Frame, serviceID string) (Need, error) {
	s := &search{ctx: ctx, service: f.Snapshot.Service(serviceID)}
	s.load, _, _ = f.Traffic.Load(serviceID, f.Time)
	need := Need{Rate: s.load.Curve.Peak()}
	if s.load.Users { // who need not wait
		need.Rate /= (s.load.Think + s.load.Wait + s.load.Cost).Seconds()
	}
	need.Cores = need.Rate * s.load.Cost.Seconds()
	s.load.Users, s.load.Curve = false, queueing.Constant(need.Rate)
	if obstacle := s.measure(f, need); obstacle != "" {
		need.Whole.Obstacle, need.OneLost.Obstacle = obstacle, obstacle
		return need, nil
	}
	need.Like, need.LikeCores = s.like.Description.Hostname, coresOf(s.like)
	f.Managers = nil
	if volumeplace.Stays(s.service) {
		return s.withVolume(f, need)
	}
	s.emptied = simulate.FromFrame(f, simulate.Options{})
	err := s.scale(s.emptied, 0)
	if err == nil {
		need.Whole, err = s.smallest(s.lacking, false)
	}
	if need.OneLost = need.Whole; err == nil && need.Whole.Obstacle == "" {
		need.OneLost, err = s.smallest(need.Whole.Added, true)
	}
	return need, err
}

// withVolume completes the need of a service whose replicas keep data. More of them would not help, so it tries those
// that there are.
func (s *search) withVolume(f simulate.Frame, need Need) (Need, error) {
	volume := volumeplace.First(s.service.Spec.TaskTemplate.ContainerSpec)
	need.OneLost.Obstacle = "a replica waits for the node that has its volume " + volume
	need.Whole.Machines = s.machines
	for _, n := range replicasByNode(f, s.service.ID) {
		need.Whole.Replicas += n
	}
	obstacle, err := s.obstacle(simulate.FromFrame(f, simulate.Options{}))
	if need.Whole.Obstacle = obstacle; obstacle == tooLittleTime {
		need.Whole.Obstacle = fmt.Sprintf("a new replica would lack the data in the local volume %s; "+
			"those that run must be able to use %.2f cores in total", volume, need.Cores/Comfortable)
	}
	return need, err
}

func coresOf(n *cluster.Node) float64 { return float64(n.Description.Resources.NanoCPUs) / 1e9 }

func takesTasks(f simulate.Frame, n *cluster.Node) bool {
	return n.Status.State == swarm.NodeStateReady && n.Spec.Availability == swarm.NodeAvailabilityActive && !f.Silent[n.ID]
}

// measure sets the bounds of the search, or returns why there can be none.
func (s *search) measure(f simulate.Frame, need Need) (obstacle string) {
	if m := s.service.Spec.Mode; m.Replicated == nil && m.Global == nil {
		return "it is a job"
	}
	has, cores := replicasByNode(f, s.service.ID), 0.0
	for n := range f.Snapshot.Nodes() {
		if !takesTasks(f, n) {
			continue
		}
		s.machines, cores = s.machines+1, cores+coresOf(n)
		if s.like == nil || cmp.Or(cmp.Compare(min(1, has[n.ID]), min(1, has[s.like.ID])),
			cmp.Compare(coresOf(n), coresOf(s.like))) > 0 {
			s.like = n
		}
	}
	if s.like == nil {
		return "no node is schedulable"
	}
	each := cmp.Or(coresOf(s.like), 1)
	lacking := math.Ceil((need.Cores/mostBusy - cores) / each)
	if r := s.service.Spec.TaskTemplate.Resources; r != nil && r.Limits != nil && r.Limits.NanoCPUs > 0 {
		each = min(each, float64(r.Limits.NanoCPUs)/1e9)
	}
	fewest := math.Ceil(need.Cores/(Comfortable*min(each, cmp.Or(s.load.Cores, each))) - 1e-6)
	if fewest > maxReplicas || lacking > maxAdded || need.Rate > queueing.MaxLevel {
		return fmt.Sprintf("the search ends at %d added machines, %d replicas and %d requests per second",
			maxAdded, maxReplicas, queueing.MaxLevel)
	}
	s.fewest, s.lacking = max(1, int(fewest)), max(0, int(lacking))
	return ""
}

func replicasByNode(f simulate.Frame, serviceID string) map[string]int {
	counts := map[string]int{}
	for t := range f.Snapshot.TasksOfService(serviceID) {
		if f.Serves(t) {
			counts[t.NodeID]++
		}
	}
	return counts
}

// smallest returns the size with the fewest added machines, and at least some. It doubles their number until that is
// enough, and then halves the gap.
func (s *search) smallest(least int, lose bool) (Size, error) {
	best, err := s.withAdded(least, lose)
	for step := 1; err == nil && best.Obstacle != "" && best.Added < maxAdded; step *= 2 {
		least = best.Added + 1
		best, err = s.withAdded(min(maxAdded, best.Added+step), lose)
	}
	if err != nil || best.Obstacle != "" {
		return best, err
	}
	sort.Search(best.Added-least, func(i int) bool {
		size, failure := s.withAdded(least+i, lose)
		if err = errors.Join(err, failure); size.Obstacle == "" {
			best = size
		}
		return size.Obstacle == ""
	})
	return best, err
}

// withAdded tries the fewest replicas, and the next numbers that load all machines alike, before and after a loss.
func (s *search) withAdded(added int, lose bool) (Size, error) {
	size := Size{Machines: s.machines + added, Added: added}
	fewest := s.fewest
	multipleOf := func(n int) int { return (fewest + n - 1) / n * n }
	counts := []int{fewest, multipleOf(size.Machines)}
	if lose {
		fewest = max(2, fewest) // the only replica would be missing for some seconds
		counts = []int{fewest, multipleOf(size.Machines), multipleOf(max(1, size.Machines-1))}
	}
	slices.Sort(counts)
	for _, n := range slices.Compact(counts) {
		running, obstacle, err := s.try(added, n, lose)
		if err != nil || obstacle == "" {
			return Size{Replicas: running, Machines: size.Machines, Added: added}, err
		}
		size.Obstacle = cmp.Or(size.Obstacle, obstacle) // more replicas may only meet further ones
	}
	return size, nil
}

// try returns how many replicas run, and what is wrong with a size, if anything.
func (s *search) try(added, replicas int, lose bool) (running int, obstacle string, err error) {
	w := s.emptied.Clone()
	d := s.like.Description
	m := simulate.Machine{
		Spec:        swarm.NodeSpec{Annotations: swarm.Annotations{Labels: s.like.Spec.Labels}},
		Description: swarm.NodeDescription{Platform: d.Platform, Resources: d.Resources},
	}
	if err := w.Join(slices.Repeat([]simulate.Machine{m}, added)...); err != nil {
		return 0, err.Error(), nil
	}
	if err := s.scale(w, replicas); err != nil {
		return 0, "", err
	}
	f := w.Frame()
	has := replicasByNode(f, s.service.ID)
	for _, n := range has {
		running += n
	}
	obstacle, err = s.obstacle(w.Clone())
	for _, n := range worstLosses(f, has) {
		if !lose || err != nil || obstacle != "" {
			break
		}
		after := w.Clone()
		after.Fail(n)
		if err = s.settle(after); err == nil {
			obstacle, err = s.obstacle(after)
		}
	}
	return running, obstacle, err
}

// worstLosses returns the largest node and the one with the most replicas.
func worstLosses(f simulate.Frame, has map[string]int) []*cluster.Node {
	nodes := slices.DeleteFunc(slices.Collect(f.Snapshot.Nodes()), func(n *cluster.Node) bool { return !takesTasks(f, n) })
	bySize := func(a, b *cluster.Node) int { return cmp.Compare(coresOf(a), coresOf(b)) }
	byReplicas := func(a, b *cluster.Node) int { return cmp.Compare(has[a.ID], has[b.ID]) }
	return slices.Compact([]*cluster.Node{
		slices.MaxFunc(nodes, func(a, b *cluster.Node) int { return cmp.Or(bySize(a, b), byReplicas(a, b)) }),
		slices.MaxFunc(nodes, func(a, b *cluster.Node) int { return cmp.Or(byReplicas(a, b), bySize(a, b)) }),
	})
}

// scale sets the number of replicas, unless the service is global, and lets the cluster get there without its load.
func (s *search) scale(w *simulate.World, replicas int) error {
	quiet := s.load
	quiet.Curve, quiet.Background = nil, true // that also stops its autoscaler
	if err := w.SetLoad(s.service, quiet); err != nil {
		return err
	}
	if s.service.Spec.Mode.Replicated != nil {
		if _, err := w.Do(fixedAt(s.service.ID, replicas)); err != nil {
			return err
		}
	}
	return s.settle(w)
}

func (s *search) settle(w *simulate.World) error { return runUntil(s.ctx, w, w.Now().Add(settleTime)) }

// obstacle applies the load, and returns why the replicas cannot serve it, or "" if they can.
func (s *search) obstacle(w *simulate.World) (string, error) {
	for t := range w.Snapshot().TasksOfService(s.service.ID) {
		if simulate.Waiting(t) {
			return "replicas cannot be scheduled: " + t.Status.Err, nil
		}
	}
	if err := w.SetLoad(s.service, s.load); err != nil {
		return "", err
	}
	// The usage of slow requests takes many of them to reach its level.
	if err := runUntil(s.ctx, w, w.Now().Add(max(tryTime, min(40*s.load.Cost, 10*time.Minute)))); err != nil {
		return "", err
	}
	replicas := w.Traffic().Replicas(s.service.ID)
	if len(replicas) == 0 {
		return "no running replicas", nil
	}
	for _, r := range replicas {
		if r.Busy() > mostBusy {
			return tooLittleTime, nil
		}
	}
	return "", nil
}
