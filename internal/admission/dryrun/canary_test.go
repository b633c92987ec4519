package dryrun

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/objects"
	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
)

// canaryWorld has four nodes, and the service api with four replicas of api:1.
type canaryWorld struct{ dataWorld }

func newCanaryWorld(t *testing.T, edits ...edit) canaryWorld {
	w := canaryWorld{dataWorld{simulate.New(simulate.Options{}), t}}
	w.must(w.Join(make([]simulate.Machine, 4)...))
	stateless := func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Mounts = nil }
	w.deploy(append([]edit{named("api"), stateless, image("api:1"), count(4)}, edits...)...)
	return w
}

func image(name string) edit {
	return func(s *swarm.ServiceSpec) {
		s.TaskTemplate.ContainerSpec = new(*s.TaskTemplate.ContainerSpec)
		s.TaskTemplate.ContainerSpec.Image = name
	}
}

func count(n int) edit {
	return func(s *swarm.ServiceSpec) { s.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(n))} }
}

func canaryOf(n int) specs.CanaryRequest { return specs.CanaryRequest{IsSet: true, Replicas: n} }

// unmentioned is the request of a client that only scales, or knows no canaries.
var unmentioned specs.CanaryRequest

func (w canaryWorld) api() *cluster.Service { return w.Snapshot().ServiceNamed("api") }

// update stores a change, and lets no time pass.
func (w canaryWorld) update(req specs.CanaryRequest, edits ...edit) error {
	s := Service{ID: w.api().ID, Spec: w.api().Spec}
	for _, e := range edits {
		e(&s.Spec)
	}
	sim := In(w.World)
	sim.Canary = req
	return sim.Apply(&Request{Services: []Service{s}})
}

func (w canaryWorld) rollBack() {
	w.must(In(w.World).Apply(&Request{Services: []Service{{ID: w.api().ID, Spec: w.api().Spec, Rollback: true}}}))
}

func (w canaryWorld) wait(d time.Duration) {
	for range w.Until(w.Now().Add(d)) {
	}
}

// want waits, and checks how many replicas run each image.
func (w canaryWorld) want(replicas map[string]int) {
	w.t.Helper()
	w.wait(10 * time.Minute)
	got := map[string]int{}
	for t := range w.Snapshot().TasksOfService(w.api().ID) {
		if t.Running() {
			got[t.Spec.ContainerSpec.Image]++
		}
	}
	if !maps.Equal(got, replicas) {
		w.t.Fatalf("replicas: %v, want %v; update: %+v", got, replicas, w.api().UpdateStatus)
	}
}

// TestACanaryKeepsItsSize changes the cluster at random, also while the canary's replicas are still starting.
func TestACanaryKeepsItsSize(t *testing.T) {
	for _, seed := range testseed.Range(t, 60) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			w := newCanaryWorld(t, count(9), func(s *swarm.ServiceSpec) {
				order := []string{swarm.UpdateOrderStartFirst, swarm.UpdateOrderStopFirst}[random.IntN(2)]
				s.UpdateConfig = &swarm.UpdateConfig{Order: order, Parallelism: random.Uint64N(3)}
			})
			w.must(w.update(unmentioned, count(4))) // which may leave gaps between the slots
			w.settle()
			n := 1 + random.IntN(3)
			w.must(w.update(canaryOf(n), image("api:2")))
			for range 25 {
				w.disturb(random, n)
				for range w.Until(w.Now().Add(time.Duration(random.IntN(3)) * 3 * time.Second)) {
					w.checkAtMost(n, "api:2")
				}
			}
			w.repair()
			total := settings.Replicas(&w.api().Spec)
			w.want(map[string]int{"api:1": total - n, "api:2": n})
			if u := objects.ClientService(w.api()).UpdateStatus; u.State != swarm.UpdateStatePaused {
				t.Errorf("Docker's API shows %+v", u)
			}
			if random.IntN(2) == 0 {
				w.must(w.update(canaryOf(0)))
				w.want(map[string]int{"api:2": total})
			}
			w.rollBack()
			w.wait(10 * time.Minute)
			w.want(map[string]int{"api:1": settings.Replicas(&w.api().Spec)})
		})
	}
}

func (w canaryWorld) disturb(random *rand.Rand, canary int) {
	node := w.node(fmt.Sprint("node", 2+random.IntN(3)))
	replicas := canary + 1 + random.IntN(8)
	switch random.IntN(7) {
	case 0:
		w.must(w.update(unmentioned, count(replicas)))
	case 1:
		w.must(w.Commit(cluster.UpdateOf(w.api().Scaled(replicas, "load", w.Now()))))
	case 2:
		w.must(w.update(canaryOf(canary))) // the command is repeated
	case 3:
		w.Fail(node)
	case 4:
		w.must(w.UpdateNodes(func(s *swarm.NodeSpec) { s.Availability = swarm.NodeAvailabilityDrain }, node))
	case 5:
		w.repair()
	case 6: // a new leader knows only what is stored
		*w.World = *w.Clone()
	}
}

func (w canaryWorld) repair() {
	for n := range w.Snapshot().Nodes() {
		w.must(w.UpdateNodes(func(s *swarm.NodeSpec) { s.Availability = swarm.NodeAvailabilityActive }, n))
		w.Recover(n)
	}
}

func (w canaryWorld) checkAtMost(n int, image string) {
	slots := map[int]bool{}
	for t := range w.Snapshot().TasksOfService(w.api().ID) {
		if t.Spec.ContainerSpec.Image == image {
			slots[t.Slot] = true
		}
	}
	if len(slots) > n {
		w.t.Fatalf("the slots %v have had %s, but the canary has %d", slots, image, n)
	}
}

func TestACanaryChanges(t *testing.T) {
	w := newCanaryWorld(t)
	w.must(w.update(canaryOf(1), image("api:2")))
	w.want(map[string]int{"api:1": 3, "api:2": 1})
	w.must(w.update(canaryOf(3)))
	w.want(map[string]int{"api:1": 1, "api:2": 3})
	w.must(w.update(canaryOf(2), image("api:3")))
	w.want(map[string]int{"api:1": 2, "api:3": 2})
	w.must(w.update(unmentioned, func(s *swarm.ServiceSpec) { s.Labels = map[string]string{"team": "ml"} }))
	w.must(w.update(unmentioned, count(6)))
	w.want(map[string]int{"api:1": 4, "api:3": 2})

	// A deployment of the stable version has nothing to split.
	w.must(w.update(specs.CanaryRequest{IsSet: true, Replicas: 1, InRelease: true}, image("api:1")))
	w.want(map[string]int{"api:1": 6})

	w.must(w.update(canaryOf(1), image("api:4")))
	w.must(w.update(specs.CanaryRequest{IsSet: true, InRelease: true}, image("api:5")))
	w.want(map[string]int{"api:5": 6})
	w.rollBack()
	w.want(map[string]int{"api:1": 6})
}

func TestACanaryOutlastsAStop(t *testing.T) {
	for _, edits := range [][]edit{nil, {site(4)}} {
		w := newCanaryWorld(t, edits...)
		w.must(w.update(canaryOf(2), image("api:2")))
		w.want(map[string]int{"api:1": 2, "api:2": 2})
		w.must(w.update(unmentioned, count(0)))
		w.want(map[string]int{})
		w.must(w.update(unmentioned, count(3)))
		w.want(map[string]int{"api:1": 1, "api:2": 2})
		w.rollBack()
		w.want(map[string]int{"api:1": 3})
	}
}

// Only the leader can end the hold, so the simulation must not wait for that.
func TestADryRunEndsBesideAHeldUpdate(t *testing.T) {
	w := newCanaryWorld(t, site(4), func(s *swarm.ServiceSpec) {
		s.UpdateConfig = &swarm.UpdateConfig{Parallelism: 1, Order: swarm.UpdateOrderStartFirst}
	})
	w.must(w.update(unmentioned, image("api:2")))
	w.wait(100 * time.Millisecond)
	held := *w.api()
	statuscode.SetUpdate(&held, *held.UpdateStatus, cluster.UpdateDetails{ErrorRate: cluster.ErrorRateAlone})
	held.UpdateStatus.Message = statuscode.NoteOn(cluster.ErrorRateAlone)
	w.must(w.Commit(cluster.UpdateOf(&held)))
	w.want(map[string]int{"api:1": 4, "api:2": 1})
	if _, hasFrame := w.StepBefore(w.Now().Add(time.Minute)); hasFrame || !w.Settled() {
		t.Error("the simulation still has work")
	}
}

func TestAFailedCanaryTakesItsFailureAction(t *testing.T) {
	for action, want := range map[string]swarm.UpdateState{
		swarm.UpdateFailureActionPause:    swarm.UpdateStatePaused,
		swarm.UpdateFailureActionRollback: swarm.UpdateStateRollbackCompleted,
	} {
		w := newCanaryWorld(t, func(s *swarm.ServiceSpec) {
			s.UpdateConfig = &swarm.UpdateConfig{Parallelism: 1, FailureAction: action, Order: swarm.UpdateOrderStartFirst}
		})
		w.must(w.SetBehavior(simulate.Behavior{Image: "api:2", Do: simulate.Unhealthy}))
		w.must(w.update(canaryOf(2), image("api:2")))
		w.want(map[string]int{"api:1": 4})
		if u := objects.ClientService(w.api()).UpdateStatus; u.State != want || strings.Contains(u.Message, "canary") {
			t.Errorf("%s: %+v", action, u)
		}
	}
}

func TestWhatCannotBeSplitIsRefused(t *testing.T) {
	volume := func(s *swarm.ServiceSpec) {
		s.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeVolume, Source: "data", Target: "/data"}}
	}
	port := func(s *swarm.ServiceSpec) {
		s.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{{TargetPort: 80, PublishMode: "host"}}}
	}
	for want, c := range map[string]struct {
		first, then []edit
	}{
		"it has 1 replica": {first: []edit{count(1)}},
		"a global service": {first: []edit{func(s *swarm.ServiceSpec) {
			s.Mode = swarm.ServiceMode{Global: &swarm.GlobalService{}}
		}}},
		"a migration or a job": {first: []edit{func(s *swarm.ServiceSpec) {
			s.Mode = swarm.ServiceMode{ReplicatedJob: &swarm.ReplicatedJob{}}
		}}},
		"a replicated store": {first: []edit{count(1), func(s *swarm.ServiceSpec) {
			s.Labels = map[string]string{cluster.LabelStore: "etcd"}
		}}},
		"ports, domains or networks": {then: []edit{port}},
		"its volumes change":         {then: []edit{volume}},
		"has no new version":         {then: []edit{image("api:1")}},
	} {
		w := newCanaryWorld(t, c.first...)
		before := w.api()
		err := w.update(canaryOf(1), append([]edit{image("api:2")}, c.then...)...)
		if !strings.Contains(fmt.Sprint(err), want) || w.api() != before {
			t.Errorf("got %v, want %q and no change", err, want)
		}
	}
}

func TestACanaryNeedsAStableVersion(t *testing.T) {
	for _, after := range []time.Duration{0, 2 * time.Second} {
		w := newCanaryWorld(t)
		w.must(w.update(unmentioned, image("api:2")))
		w.wait(after)
		if err := w.update(canaryOf(1), image("api:3")); !strings.Contains(fmt.Sprint(err), "is unfinished") {
			t.Errorf("%s after an update: %v", after, err)
		}
	}
}

func TestOnlyItsOwnCommandsEndACanary(t *testing.T) {
	w := newCanaryWorld(t)
	w.must(w.update(canaryOf(2), image("api:2")))
	for name, change := range map[string]edit{
		"an image":  image("api:3"),
		"a restart": func(s *swarm.ServiceSpec) { s.TaskTemplate.ForceUpdate++ },
		"too few":   count(2),
	} {
		if err := w.update(unmentioned, change); !strings.Contains(fmt.Sprint(err), "to end the canary") {
			t.Errorf("%s: %v", name, err)
		}
	}
	if err := w.update(canaryOf(0), image("api:3")); !strings.Contains(fmt.Sprint(err), "to end the canary") {
		t.Errorf("another version without the flag: %v", err)
	}
	w.must(w.update(unmentioned, count(4)))
	w.want(map[string]int{"api:1": 2, "api:2": 2})
}

func TestScalingKeepsTheVersionOfARollback(t *testing.T) {
	byHand := func(w canaryWorld, n int) { w.must(w.update(unmentioned, count(n))) }
	byAutoscaler := func(w canaryWorld, n int) { w.must(w.Commit(cluster.UpdateOf(w.api().Scaled(n, "load", w.Now())))) }
	withLabel := func(w canaryWorld, n int) {
		w.must(w.update(unmentioned, count(n), func(s *swarm.ServiceSpec) { s.Labels = map[string]string{"team": "ml"} }))
	}
	for name, scale := range map[string]func(canaryWorld, int){
		"by hand": byHand, "with a label": withLabel, "autoscaler": byAutoscaler,
	} {
		for _, after := range []time.Duration{0, time.Minute} {
			t.Run(fmt.Sprint(name, " after ", after), func(t *testing.T) {
				w := newCanaryWorld(t, func(s *swarm.ServiceSpec) {
					s.UpdateConfig = &swarm.UpdateConfig{Parallelism: 1, Delay: time.Hour}
					if name == "autoscaler" {
						s.Labels = map[string]string{cluster.LabelAutoscale: "min=4,max=9,cpu=0.5"}
					}
				})
				w.must(w.update(unmentioned, image("api:bad")))
				w.wait(after)
				scale(w, 5)
				scale(w, 6)
				w.wait(time.Minute)
				w.rollBack()
				w.want(map[string]int{"api:1": 6})
			})
		}
	}
}

func TestScalingDuringARollbackForgetsTheBadVersion(t *testing.T) {
	w := newCanaryWorld(t)
	w.must(w.update(unmentioned, image("api:bad")))
	w.want(map[string]int{"api:bad": 4})
	w.rollBack()
	w.wait(time.Second)
	w.must(w.update(unmentioned, count(5)))
	w.want(map[string]int{"api:1": 5})
	if previous := w.api().PreviousSpec.TaskTemplate.ContainerSpec; previous.Image != "api:1" {
		t.Errorf("a failure would roll back to %s", previous.Image)
	}
}

func TestCancelingACanaryKeepsTheReplicaCount(t *testing.T) {
	w := newCanaryWorld(t, count(1))
	w.must(w.update(canaryOf(1), image("api:2"), count(4)))
	w.want(map[string]int{"api:1": 3, "api:2": 1})
	w.rollBack()
	w.want(map[string]int{"api:1": 4})
}

// No old task is left to show that the version has failed.
func TestAFailedVersionIsNoStableOne(t *testing.T) {
	w := newCanaryWorld(t, count(1))
	w.must(w.SetBehavior(simulate.Behavior{Image: "api:2", Do: simulate.Crash}))
	w.must(w.update(unmentioned, image("api:2")))
	w.settle()
	if err := w.update(canaryOf(1), image("api:3"), count(4)); !strings.Contains(fmt.Sprint(err), "is unfinished") {
		t.Error(err)
	}
}
