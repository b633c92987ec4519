package volumetransfer

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/testkit/testseed"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/volumelist"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// withRedis runs a test in an upgraded world in which the service redis of a stack runs on b, with a replica volume.
func withRedis(t *testing.T, waits, written bool, test func(w *world, volume string)) {
	inWorld(t, nil, func(w *world) {
		for id := range w.machines {
			w.editNode(id, func(n *cluster.Node) {
				n.Description = cluster.WithFeatureLevel(n.Description, cluster.CurrentFeatureLevel)
			})
		}
		w.do(func() {
			c := *w.state.Snapshot().Cluster()
			c.FeatureLevel, w.unwritten = cluster.CurrentFeatureLevel, !written
			c.Spec.Orchestration.TaskHistoryRetentionLimit = new(int64(0))
			w.must(cluster.UpdateOf(&c), cluster.CreateOf(&cluster.Release{ID: "r", Stack: "app"}))
		})
		w.create("redis", nil, func(s *cluster.Service) {
			if s.Spec.Labels = map[string]string{cluster.LabelStack: "app"}; !waits {
				s.Spec.Labels[cluster.LabelAutoscale] = "max=4,cpu=1"
			}
			s.Spec.TaskTemplate.ContainerSpec.Image = imageWithVolume
		})
		w.expectOn("redis", "b")
		w.expectVolumes("current on b")
		test(w, w.listed()[0].Name)
	})
}

func (w *world) listed() []volumelist.Entry { return volumelist.Of(w.Snapshot(), time.Now()).Volumes }

// expectVolumes waits until 'volume ls' has exactly these sorted entries.
func (w *world) expectVolumes(want ...string) {
	w.t.Helper()
	var have []string
	defer func() {
		if w.t.Failed() {
			w.t.Logf("the volumes are %q", have)
		}
	}()
	w.await(fmt.Sprintf("%q", want), 4*expiryInterval, func() bool {
		have = nil
		for _, e := range w.listed() {
			state := string(e.State)
			if !e.Expires.IsZero() {
				state = "expiring"
			}
			have = append(have, state+" on "+e.Node)
		}
		slices.Sort(have)
		return slices.Equal(have, want)
	})
}

func (w *world) updateRedis(edit func(*swarm.ServiceSpec)) {
	w.do(func() {
		s := *w.state.Snapshot().Service("redis")
		s.PreviousSpec, s.UpdateStatus = new(s.Spec), nil
		s.Spec.TaskTemplate.ContainerSpec = new(*s.Spec.TaskTemplate.ContainerSpec)
		s.SpecVersion.Index++
		edit(&s.Spec)
		w.must(cluster.UpdateOf(&s))
	})
}

func scaledTo(n uint64) func(*swarm.ServiceSpec) {
	return func(s *swarm.ServiceSpec) { s.Mode.Replicated = &swarm.ReplicatedService{Replicas: &n} }
}

func forced(s *swarm.ServiceSpec) { s.TaskTemplate.ForceUpdate++ }

// giveUp does what 'volume rm --force --node' does for a volume that cannot be reached.
func (w *world) giveUp(volume, node string) {
	w.t.Helper()
	w.do(func() {
		snap, req := w.state.Snapshot(), volumelist.RemoveRequest{Nodes: []string{node}, Force: true}
		chosen, err := volumelist.Choose(snap, volumelist.Of(snap, time.Now(), volume), volume, req)
		var changes []cluster.Change
		if err == nil {
			changes, err = volumelist.Forget(snap, chosen.Removed[0])
		}
		if err != nil {
			w.t.Error(err)
		}
		w.mayLose = true
		w.must(changes...)
	})
}

// ageBy adds to the time for which volumes have been unused, and lets the leader act.
func (w *world) ageBy(d time.Duration) {
	w.do(func() {
		for _, m := range w.machines {
			for name, at := range m.lastUse {
				m.lastUse[name] = at.Add(-d)
			}
		}
	})
	time.Sleep(3 * expiryInterval)
}

func TestASingleReplicaWaitsUntilItsDataIsGivenUp(t *testing.T) {
	withRedis(t, true, true, func(w *world, volume string) {
		w.updateRedis(scaledTo(0))
		w.expectOn("redis", "")
		w.do(func() { w.kill("b") })
		time.Sleep(time.Minute)
		w.updateRedis(scaledTo(1))
		time.Sleep(time.Minute)
		w.updateRedis(forced)
		time.Sleep(time.Minute)
		w.expectOn("redis", "")
		w.expectVolumes("current on b")
		w.giveUp(volume, "b")
		w.expectOn("redis", "c")
		w.do(w.revive)
		w.expectVolumes("current on c", "outdated on b")
		time.Sleep(2 * expiryInterval)
		w.updateRedis(scaledTo(2))
		w.ageBy(10 * replicadata.Retention)
		w.expectVolumes("current on b", "current on c", "outdated on b")
	})
}

func TestScalingAWaitingReplicaUpIsRefused(t *testing.T) {
	withRedis(t, true, true, func(w *world, volume string) {
		isRefused := func() bool {
			old := w.Snapshot().Service("redis")
			next := *old
			scaledTo(2)(&next.Spec)
			return strings.Contains(volumeplace.Split(w.Snapshot(), old, &next, nil), volume)
		}
		whileUp := isRefused()
		w.do(func() { w.kill("b") })
		time.Sleep(time.Minute)
		if whileUp || !isRefused() {
			w.t.Errorf("refused while the node is up: %t, down: %t", whileUp, isRefused())
		}
	})
}

func TestAFailoverNeverReturnsToOldData(t *testing.T) {
	for _, c := range []struct{ waits, written bool }{{false, true}, {true, false}} {
		withRedis(t, c.waits, c.written, func(w *world, _ string) {
			w.do(func() { w.kill("b") })
			w.expectOn("redis", "c")
			w.expectVolumes("current on c", "outdated on b")
			w.do(func() { w.revive(); w.kill("c") })
			w.expectOn("redis", "b")
			w.expectVolumes("current on b", "outdated on b", "outdated on c")
		})
	}
}

func TestAMoveIgnoresAndKeepsALeftBehindVolumeOfTheSameName(t *testing.T) {
	withRedis(t, true, true, func(w *world, volume string) {
		w.do(func() { w.machines["c"].volumes[volume], w.mayLose = 1, true }) // as after a failover of 0.7
		w.expectVolumes("current on b", "outdated on c")
		_, err := w.leader().Move(w.t.Context(), volume, request{Node: "c"})
		if err == nil || !strings.Contains(err.Error(), "of its own") {
			w.t.Errorf("a move onto the other data gives %v", err)
		}
	})
}

func TestADrainMovesReplicaVolumes(t *testing.T) {
	for _, c := range []struct{ waits, written bool }{{true, true}, {false, true}, {true, false}} {
		withRedis(t, c.waits, c.written, func(w *world, _ string) {
			w.succeed(w.leader().MoveAll(w.t.Context(), "b", false))
			w.expectOn("redis", "c")
			w.expectVolumes("current on c", "outdated on b")
		})
	}
}

func TestARollbackReturnsToTheAnonymousVolume(t *testing.T) {
	withRedis(t, true, true, func(w *world, _ string) {
		w.updateRedis(func(s *swarm.ServiceSpec) {
			c := s.TaskTemplate.ContainerSpec
			c.Image, c.Mounts = "other", []mount.Mount{{Type: mount.TypeVolume, Source: "named", Target: "/data"}}
		})
		w.expectVolumes("current on b", "outdated on b")
		w.updateRedis(func(s *swarm.ServiceSpec) {
			s.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: imageWithVolume}
		})
		w.expectVolumes("current on b", "current on b")
	})
}

func TestTheDataOfRemovedReplicasExpires(t *testing.T) {
	withRedis(t, true, true, func(w *world, _ string) {
		var left []string
		for i := range 4 {
			w.updateRedis(scaledTo(2))
			w.await("a new volume", time.Minute, func() bool { return len(w.listed()) == i+2 })
			for _, e := range w.listed() {
				if e.Node == "c" && !slices.Contains(left, e.Name) {
					left = append(left, e.Name)
				}
			}
			w.updateRedis(scaledTo(1))
			w.expectOn("redis", "b")
			time.Sleep(3 * expiryInterval)
		}
		w.create("heir", left[3:], nil)
		w.expectOn("heir", "c")
		w.do(func() { w.must(cluster.RemoveOf(w.state.Snapshot().Service("redis"))) })
		w.ageBy(replicadata.Retention - time.Hour)
		w.expectVolumes("current on c", "expiring on c", "expiring on c", "expiring on c", "outdated on b")

		w.do(func() { w.must(cluster.RemoveOf(w.state.Snapshot().Service("heir"))) })
		w.do(func() { w.machines["b"].free, w.machines["c"].free = 0, volumeSize })
		w.ageBy(0)
		w.expectVolumes("current on c", "expiring on c", "expiring on c", "outdated on b")

		w.ageBy(time.Hour)
		w.expectVolumes("current on c", "outdated on b")
		if early := w.leader().EarlyExpiries(); len(early) != 1 || early[0].Name != left[0] {
			w.t.Errorf("the full disk has cost %v, want only %s", early, left[0])
		}
		if n := w.Snapshot().Len(cluster.KindVolume); n != 2 {
			w.t.Errorf("%d volumes have a record", n)
		}
	})
}

// The world fails the test if a replica finds other data in a volume than was written last.
func TestASingleReplicaKeepsItsVolumeUnderRandomEvents(t *testing.T) {
	for _, seed := range testseed.Range(t, 30) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			withRedis(t, true, true, func(w *world, volume string) {
				r := rand.New(rand.NewPCG(seed, 0))
				for i := range 30 {
					node := []string{"a", "b", "c"}[r.IntN(3)]
					events := []func(){
						func() { w.do(func() { w.kill(node) }) },
						func() { w.do(w.revive) },
						func() { w.do(func() { clear(w.machines[node].containers) }) },
						func() { w.updateRedis(scaledTo(r.Uint64N(2))) },
						func() {
							w.updateRedis(func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Dir = fmt.Sprint(i) })
						},
						func() {
							w.do(w.revive)
							_, _ = w.leader().Move(w.t.Context(), volume, request{Node: node}) // it may be refused
						},
					}
					events[r.IntN(len(events))]()
					time.Sleep(time.Duration(r.IntN(1<<r.IntN(9))) * tick)
					if e := w.listed(); slices.ContainsFunc(e, func(e volumelist.Entry) bool { return e.LeftBehind }) {
						w.t.Fatalf("after event %d: %+v", i, e)
					}
				}
				w.do(w.revive)
				w.updateRedis(scaledTo(1))
				time.Sleep(time.Minute)
				w.expectOn("redis", w.Snapshot().VolumeNodes(volume)[0])
				if e := w.listed(); slices.ContainsFunc(e, func(e volumelist.Entry) bool { return e.Name != volume }) {
					w.t.Errorf("the replica has started afresh: %+v", e)
				}
			})
		})
	}
}

func TestARenamedServiceKeepsItsVolume(t *testing.T) {
	withRedis(t, true, true, func(w *world, _ string) {
		for _, edit := range []func(*swarm.ServiceSpec){
			func(s *swarm.ServiceSpec) { s.Name = "queue" }, forced, scaledTo(0), scaledTo(1),
		} {
			w.updateRedis(edit)
			time.Sleep(time.Minute)
			w.expectVolumes("current on b")
		}
		w.succeed(w.leader().MoveAll(w.t.Context(), "b", false))
		w.expectVolumes("current on c", "outdated on b")
	})
}

// 0.8 has stored dates for the data of single replicas too.
func TestAStoredDateDeletesNothing(t *testing.T) {
	withRedis(t, true, true, func(w *world, volume string) {
		w.do(func() {
			w.must(cluster.RemoveOf(w.state.Snapshot().Service("redis")),
				cluster.CreateOf(&cluster.Volume{Name: volume, Expires: map[string]time.Time{"b": time.Now()}}))
		})
		w.ageBy(replicadata.Retention)
		w.expectVolumes("outdated on b")
	})
}

// 0.7 has left the paths on the last tasks of the slots that were scaled away.
func TestScalingUpIgnoresOldRecordsOfHigherSlots(t *testing.T) {
	withRedis(t, true, true, func(w *world, _ string) {
		w.updateRedis(scaledTo(0))
		time.Sleep(time.Minute)
		w.do(func() {
			old := *slices.Collect(w.state.Snapshot().TasksOfService("redis"))[0]
			old.ID, old.Slot = "old", 3
			w.must(cluster.CreateOf(&old))
		})
		w.updateRedis(scaledTo(1))
		time.Sleep(time.Minute)
		w.expectVolumes("current on b")
	})
}

func TestAReplicaFindsItsVolumeOnAnotherNodeWhenItsOwnIsGivenUp(t *testing.T) {
	withRedis(t, true, true, func(w *world, volume string) {
		w.do(func() { w.kill("b") })
		time.Sleep(time.Minute)
		w.do(func() {
			w.must(cluster.RemoveOf(w.state.Snapshot().Node("b")))
			w.machines["a"].volumes[volume] = w.machines["b"].volumes[volume]
		})
		time.Sleep(time.Minute)
		w.expectOn("redis", "")
		w.giveUp(volume, "b")
		w.expectOn("redis", "a")
		time.Sleep(time.Minute)
		w.expectVolumes("current on a")
	})
}

func TestAReplicaKeepsAVolumeThatWasGivenUpIfTheNodeReturnsFirst(t *testing.T) {
	withRedis(t, true, true, func(w *world, volume string) {
		w.do(func() { w.kill("a"); w.kill("b"); w.kill("c") })
		time.Sleep(time.Minute)
		w.giveUp(volume, "b")
		time.Sleep(time.Minute)
		w.do(w.revive)
		w.expectOn("redis", "b")
		time.Sleep(time.Minute)
		w.expectVolumes("current on b")
	})
}

func TestTheLastReplicaKeepsItsSlotAtScaleZero(t *testing.T) {
	withRedis(t, true, true, func(w *world, _ string) {
		w.updateRedis(scaledTo(2))
		w.expectOn("redis", "b,c")
		w.do(func() { clear(w.machines["b"].containers) })
		time.Sleep(3 * tick)
		for _, n := range []uint64{1, 0, 1} {
			w.updateRedis(scaledTo(n))
			time.Sleep(time.Minute)
			w.expectVolumes("current on c", "outdated on b")
		}
	})
}
