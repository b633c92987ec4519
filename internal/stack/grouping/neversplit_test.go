package grouping

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// In every simulated state, the wanted tasks of a group are on one node, apart from those that are leaving a node that
// is down or drained. When the faults end, all replicas run.
func TestPlacedGroupIsNeverSplit(t *testing.T) {
	stacks := []string{
		"a gib=1 | b order=start-first | proxy socket",
		"a order=start-first | db volume=v gib=1 | proxy socket",
		"a volume=v | b volume=w | save volume=v volume=w | site volume=x domain",
		"a dir=/srv | b dir=/srv/in volume=v | c volume=v",
	}
	for _, seed := range testseed.Range(t, 120) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w, random := newWorld(t), rand.New(rand.NewPCG(seed, 0))
			w.onFrame = func(f simulate.Frame) { checkTogether(t, f.Snapshot) }
			stack := stacks[seed%uint64(len(stacks))]
			w.says(w.deploy(stack), "")
			for range 30 {
				w.disturb(random, strings.Split(stack, "|"))
				w.run(time.Duration(random.ExpFloat64() * float64(10*time.Second)))
			}
			for _, name := range []string{"node1", "node2", "node3"} {
				w.Recover(w.node(name))
				w.setAvailability(name, swarm.NodeAvailabilityActive)
			}
			if w.run(10 * time.Minute); strings.Contains(w.layout(), "-") {
				t.Errorf("replicas wait: %s", w.layout())
			}
		})
	}
}

func (w *world) disturb(random *rand.Rand, services []string) {
	node, service := fmt.Sprint("node", 1+random.IntN(3)), services[random.IntN(len(services))]
	switch random.IntN(9) {
	case 0:
		w.Fail(w.node(node))
	case 1:
		w.Disconnect(w.node(node))
	case 2:
		w.setAvailability(node, swarm.NodeAvailabilityDrain)
	case 3:
		w.setAvailability(node, swarm.NodeAvailabilityPause)
	case 4, 5:
		w.Recover(w.node(node))
		w.setAvailability(node, swarm.NodeAvailabilityActive)
	case 6, 7:
		w.update(fmt.Sprintf("%s replicas=%d env=%d", service, random.IntN(4), random.IntN(2)))
	default:
		for t := range w.Snapshot().Tasks() {
			if t.Running() && random.IntN(2) == 0 {
				crashed := swarm.TaskStatus{State: swarm.TaskStateFailed, Timestamp: w.Now()}
				w.must(w.Commit(cluster.PatchTask(t.ID, cluster.TaskPatch{Status: &crashed, AppliedAt: w.Now()})))
			}
		}
	}
}

func checkTogether(t *testing.T, snap *cluster.Snapshot) {
	first := make(map[string]*cluster.Task)
	for task := range snap.Tasks() {
		n := snap.Node(task.NodeID)
		isLeaving := n == nil || n.Status.State == swarm.NodeStateDown || n.Spec.Availability == swarm.NodeAvailabilityDrain
		if isLeaving || !task.Wanted() || !task.Live() {
			continue
		}
		name := volumeplace.ParseGroup(task.ServiceAnnotations.Labels).Name
		if other := first[name]; other != nil && other.NodeID != task.NodeID {
			t.Fatalf("group %q has %s on %s and %s on %s", name, task.FullName(), simulate.NodeName(snap, task.NodeID),
				other.FullName(), simulate.NodeName(snap, other.NodeID))
		}
		first[name] = task
	}
}
