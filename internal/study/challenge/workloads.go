package challenge

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/dryrun"
	"github.com/miniswarm/miniswarm/internal/load/queueing"
	"github.com/miniswarm/miniswarm/internal/load/simload"
	"github.com/miniswarm/miniswarm/internal/simulate"
)

// This file generates the workloads of the challenges: exercises in which a student's placement strategy must minimize
// a metric, such as the number of machines in use. A workload is played in a simulated cluster (a world), and a frame
// is that cluster's state at one step.

// workload has the machines and services that a challenge generates from one random seed.
type workload struct {
	machines []simulate.Machine
	// services are deployed one after the other. finale, which may be nil, happens when they run.
	services []service
	finale   simulate.EventFunc
	// measure returns the metric, from the frames before and after the finale. No placement gets less than bound.
	measure func(placed, end simulate.Frame) float64
	bound   float64
}

// join adds the machines. The first three are managers.
func (l *workload) join(w *simulate.World) error {
	for i := range 3 {
		l.machines[i].Spec.Role = swarm.NodeRoleManager
	}
	return w.Join(l.machines...)
}

type randomSource struct{ *rand.Rand }

func (d randomSource) between(least, most int) int { return least + d.IntN(most-least+1) }

func shuffled[T any](d randomSource, all []T) []T {
	d.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

func size(cpus, gibibytes float64) swarm.Resources {
	return swarm.Resources{NanoCPUs: int64(cpus * 1e9), MemoryBytes: int64(gibibytes * (1 << 30))}
}

func machines(n int, each swarm.Resources) []simulate.Machine {
	platform := swarm.Platform{OS: "linux", Architecture: "x86_64"}
	return slices.Repeat([]simulate.Machine{{Description: swarm.NodeDescription{Resources: each, Platform: platform}}}, n)
}

type service struct {
	name     string
	replicas int
	reserves swarm.Resources
}

// Apply deploys the service.
func (s service) Apply(w *simulate.World) error {
	var spec swarm.ServiceSpec
	spec.Name, spec.Mode.Replicated = s.name, &swarm.ReplicatedService{Replicas: new(uint64(s.replicas))}
	spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: s.name + ":1"}
	spec.TaskTemplate.Resources = &swarm.ResourceRequirements{Reservations: &s.reserves}
	return dryrun.ApplyTo(w, &dryrun.Request{Services: []dryrun.Service{{Spec: spec}}})
}

var names = []string{"web", "api", "shop", "search", "mail", "queue", "cache", "login"}

func mixedSizes(d randomSource) *workload {
	large := d.between(3, 4)
	l := &workload{machines: shuffled(d, slices.Concat(machines(large, size(8, 32)), machines(12-large, size(4, 16))))}
	var need swarm.Resources
	for _, name := range names {
		s := service{name, d.between(2, 4), size(float64(d.between(1, 4))/2, float64(d.between(1, 5)))}
		need.NanoCPUs += int64(s.replicas) * s.reserves.NanoCPUs
		need.MemoryBytes += int64(s.replicas) * s.reserves.MemoryBytes
		l.services = append(l.services, s)
	}
	// Taking the largest machines first gives a lower bound on their number.
	for ; need.NanoCPUs > 0 || need.MemoryBytes > 0; l.bound++ {
		next := size(4, 16)
		if l.bound < float64(large) {
			next = size(8, 32)
		}
		need.NanoCPUs, need.MemoryBytes = need.NanoCPUs-next.NanoCPUs, need.MemoryBytes-next.MemoryBytes
	}
	l.measure = func(placed, _ simulate.Frame) float64 {
		used := map[string]bool{}
		for t := range placed.Snapshot.Tasks() {
			used[t.NodeID] = true
		}
		delete(used, "")
		return float64(len(used))
	}
	return l
}

func largeTaskLast(d randomSource) *workload {
	l := &workload{machines: shuffled(d, slices.Concat(machines(3, size(8, 32)), machines(5, size(4, 16))))}
	// The small machines have 40 halves of a CPU, and the large ones 12 to spare.
	for i, halves := 0, d.between(46, 49); halves > 0; i++ {
		each := min(halves, d.between(1, 2))
		replicas := min(halves/each, d.between(7, 9))
		l.services = append(l.services, service{names[i], replicas, size(float64(each)/2, 1)})
		halves -= replicas * each
	}
	l.services = append(l.services, service{"db", 3, size(6, 16)})
	l.measure = func(placed, _ simulate.Frame) float64 { return float64(waiting(placed)) }
	return l
}

func unevenZones(d randomSource) *workload {
	var managers, workers []simulate.Machine // a manager in each zone, so that a majority survives
	for i, n := range shuffled(d, []int{d.between(5, 7), d.between(2, 3), d.between(1, 2)}) {
		zone := machines(n, size(4, 16))
		for j := range zone {
			zone[j].Spec.Labels = map[string]string{"zone": fmt.Sprintf("%c", 'a'+i)}
		}
		managers, workers = append(managers, zone[0]), append(workers, zone[1:]...)
	}
	l := &workload{machines: append(managers, shuffled(d, workers)...)}
	for _, name := range names {
		l.services = append(l.services, service{name, 2 + d.IntN(4)/3, size(0.5, 1)})
	}
	l.finale = func(w *simulate.World) error {
		nodes, _ := worstZone(w.Snapshot())
		w.Fail(nodes...)
		return nil
	}
	l.measure = func(placed, _ simulate.Frame) float64 {
		_, lost := worstZone(placed.Snapshot)
		return float64(lost)
	}
	return l
}

// worstZone returns the nodes of the zone without which most services have no replica, and the number of these.
func worstZone(snap *cluster.Snapshot) (worst []*cluster.Node, mostLost int) {
	for _, zone := range []string{"a", "b", "c"} {
		elsewhere := func(n *cluster.Node) bool { return n.Spec.Labels["zone"] != zone }
		survivors := map[string]bool{}
		for t := range snap.Tasks() {
			if t.Running() && elsewhere(snap.Node(t.NodeID)) {
				survivors[t.ServiceID] = true
			}
		}
		nodes := slices.DeleteFunc(slices.Collect(snap.Nodes()), elsewhere)
		lost := snap.Len(cluster.KindService) - len(survivors)
		if cmp.Or(lost-mostLost, len(nodes)-len(worst)) > 0 {
			worst, mostLost = nodes, lost
		}
	}
	return worst, mostLost
}

func busyNeighbour(d randomSource) *workload {
	const cost = 10 * time.Millisecond
	l := &workload{
		machines: shuffled(d, slices.Concat(machines(7, size(4, 16)), machines(3, size(2, 8)))),
		services: shuffled(d, []service{
			{"web", 6, size(0.25, 1)}, {"render", d.between(4, 5), size(1.5, 2)}, {"mail", d.between(2, 6), size(0.25, 1)},
		}),
		bound: cost.Seconds() * 1000, // the time of a request that never waits
	}
	web, render := queueing.Default(), queueing.Default()
	web.Cost, web.Curve = cost, queueing.Constant(float64(d.between(1050, 1130)))
	render.Users, render.Think, render.Cost, render.Curve = true, 0, 100*time.Millisecond, queueing.Constant(100)
	l.finale = func(w *simulate.World) error {
		snap := w.Snapshot()
		return cmp.Or(w.SetLoad(snap.ServiceNamed("web"), web), w.SetLoad(snap.ServiceNamed("render"), render))
	}
	l.measure = func(placed, end simulate.Frame) float64 {
		sum := simload.Sum(end.Traffic.Seconds(end.Snapshot.ServiceNamed("web").ID, placed.Time, end.Time))
		// A request that fails has taken the whole timeout. The conversions round alike on all platforms.
		seconds := float64(sum.MeanSeconds*sum.Answered) + float64(web.Timeout.Seconds()*sum.Failed)
		return 1000 * seconds / (sum.Answered + sum.Failed)
	}
	return l
}
