package orchestrator

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
)

// randomStore is a store with a node for each member. A member listens exactly while its task is running.
type randomStore struct {
	*sim
	rand   *rand.Rand
	active []string
	// listensAt has the end of each task's start, and listening the tasks that listened after the last transaction.
	listensAt map[string]time.Time
	listening []*cluster.Task
}

func newRandomStore(t *testing.T, seed uint64) *randomStore {
	s := &randomStore{sim: newSim(t), rand: rand.New(rand.NewPCG(seed, 0)), listensAt: map[string]time.Time{}}
	size := 2 + s.rand.IntN(4)
	for i, number := range s.rand.Perm(size + s.rand.IntN(3)) {
		name := fmt.Sprint("db", number)
		s.addNode(name)
		s.setService(name, func(c *cluster.Service) {
			c.Spec.Labels = map[string]string{cluster.LabelStore: "db"}
			c.Spec.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.id==" + name}}
			if i < size {
				s.active = append(s.active, name)
			} else {
				c.Spec.Mode.Replicated.Replicas = new(uint64(0))
			}
		})
	}
	s.check, s.pulling = s.checkStops, map[string]bool{}
	s.run(time.Minute)
	s.frozen["app:1"], s.frozen["app:2"], s.frozen["app:3"] = true, true, true
	return s
}

// checkStops fails if the last transaction has stopped a member out of turn, although the store had a majority.
func (s *randomStore) checkStops() {
	snap, before, starting := s.state.Snapshot(), s.listening, false
	s.listening = nil
	for t := range snap.Tasks() {
		switch {
		case isDown(snap.Node(t.NodeID)):
		case t.Running():
			s.listening = append(s.listening, t)
		case t.Wanted() && t.Status.State == swarm.TaskStateStarting && !restarted(t):
			starting = true
		}
	}
	majority := map[int]int{2: 1, 3: 2, 4: 3, 5: 3}[len(s.active)]
	outOfTurn := starting || len(s.listening) < max(majority, len(before)-1)
	for _, t := range before {
		if !snap.Task(t.ID).Wanted() && len(before) >= majority && outOfTurn {
			s.t.Fatalf("%s was stopped while %d of %v listened:\n%s", s.name(t), len(before), s.active, s.take())
		}
	}
}

// tick lets a few seconds pass. A start takes up to slowest.
func (s *randomStore) tick(slowest time.Duration) {
	s.run(time.Duration(1+s.rand.IntN(8)) * time.Second)
	for t := range s.state.Snapshot().Tasks() {
		switch at, known := s.listensAt[t.ID]; {
		case t.Status.State != swarm.TaskStateStarting || s.down[t.NodeID]:
		case !known:
			s.listensAt[t.ID] = s.now.Add(time.Duration(s.rand.Int64N(int64(slowest))))
		case s.now.After(at):
			s.report(t, swarm.TaskStateRunning, cluster.CauseListening)
		}
	}
	s.pulling[s.anyMember()] = s.rand.IntN(3) == 0
	if s.rand.IntN(20) == 0 {
		s.planner.Reset(s.state.Snapshot()) // a new leader
	}
}

func (s *randomStore) anyMember() string { return s.active[s.rand.IntN(len(s.active))] }

func (s *randomStore) deploy(image string) {
	for _, i := range s.rand.Perm(len(s.active)) {
		s.setService(s.active[i], func(c *cluster.Service) { c.Spec.TaskTemplate.ContainerSpec.Image = image })
		if s.rand.IntN(2) == 0 {
			s.settle()
		}
	}
}

func (s *randomStore) setNode(name string, state swarm.NodeState) {
	s.down[name] = state == swarm.NodeStateDown
	s.editNode(name, func(n *cluster.Node) { n.Status.State = state })
}

// finish waits until no update is under way.
func (s *randomStore) finish() {
	limit := s.now.Add(2 * time.Hour)
	for _, name := range s.active {
		for s.tick(time.Minute); updateState(s.state.Snapshot().Service(name)) == swarm.UpdateStateUpdating; {
			if s.tick(4 * time.Minute); s.now.After(limit) {
				s.t.Fatalf("the update of %s does not end:\n%s", name, s.status())
			}
		}
	}
}

func TestMembersNeverGiveUpAMajority(t *testing.T) {
	seeds := 60
	if testAll {
		seeds = 300
	}
	for _, seed := range testseed.Range(t, seeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s := newRandomStore(t, seed)
			slowest := []time.Duration{time.Second, 90 * time.Second, 8 * time.Minute}[seed%3]
			for step := range 150 {
				switch s.rand.IntN(60) {
				case 0:
					s.setNode(s.anyMember(), swarm.NodeStateDown)
				case 1, 2, 3:
					s.setNode(s.anyMember(), swarm.NodeStateReady)
				case 4:
					s.end(s.anyMember(), "1", swarm.TaskStateFailed, "task: non-zero exit (1)")
				}
				if step%100 == 15 {
					s.deploy("app:2")
				}
				s.tick(slowest)
			}
			for _, name := range s.active {
				s.setNode(name, swarm.NodeStateReady)
			}
			s.finish()
			s.deploy("app:3") // without failures, a slow release succeeds
			s.finish()
			for _, name := range s.active {
				if updateState(s.state.Snapshot().Service(name)) != swarm.UpdateStateCompleted {
					t.Fatal(s.status(), s.take())
				}
			}
		})
	}
}
