package volumetransfer

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/job/oneoff"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/testkit/need"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
)

func (w *world) expectRefusal(text string) func(api.TransferPlans, error) {
	return func(response api.TransferPlans, err error) {
		w.t.Helper()
		if err == nil || !strings.Contains(err.Error(), text) {
			w.t.Errorf("got %+v and the error %v; want an error with %q", response, err, text)
		}
	}
}

func TestMovesFollowEachOtherWithoutChains(t *testing.T) {
	inWorld(t, []string{"data", "wal"}, func(w *world) {
		w.create("archiver", []string{"wal", "archive"}, nil)
		w.expectOn("archiver", "a")
		dry, err := w.move(request{Node: "b", DryRun: true})
		if err != nil || w.Snapshot().Len(cluster.KindVolume) > 0 || dry.Plans[0].Bytes != 3*volumeSize ||
			len(dry.Plans[0].Replicas) != 2 || !strings.Contains(dry.Notes[0],
			"data, wal, archive are transferred together") {
			t.Fatalf("dry run: %+v, %v", dry, err)
		}
		for _, node := range []string{"b", "c", "a"} {
			first, _ := w.move(request{Node: node})
			again, err := w.move(request{Node: node})
			if end := w.succeed(again, err); end.ID != first.Plans[0].ID || end.Replicas[0].Away > 5*time.Second {
				t.Errorf("a repeated request led to %+v", end)
			}
			if got := again.Plans[0].Replicas; len(got) != 2 {
				t.Errorf("a repeated request names the replicas %q", got)
			}
			w.expectOn("db", node)
			w.expectOn("archiver", node)
			for _, o := range w.Snapshot().Volume("archive").Outdated {
				if o.MovedTo != node || o.Node == node {
					t.Errorf("after the move to %s: %+v", node, o)
				}
			}
			w.do(func() {
				if !slices.Contains(w.machines[node].images, "archiver-image") {
					t.Errorf("%s has pulled %v", node, w.machines[node].images)
				}
			})
		}
		if response, err := w.move(request{Node: "a"}); err != nil || !response.Plans[0].Done {
			t.Errorf("a move to the same node: %+v, %v", response, err)
		}
	})
}

func TestMoveIsRefusedBeforeAnythingStops(t *testing.T) {
	beside := func(edit func(*cluster.Service)) func(*world) {
		return func(w *world) { w.create("other", []string{"data"}, edit) }
	}
	old := func(node string) func(*world) {
		return func(w *world) {
			w.editNode(node, func(n *cluster.Node) { n.Description = cluster.WithFeatureLevel(n.Description, 1) })
		}
	}
	locked := func(change func(*world)) func(*world) { return func(w *world) { w.do(func() { change(w) }) } }
	for want, prepare := range map[string]func(*world){
		"other.1 cannot run on b": beside(on("node.hostname==a")),
		"other cannot run on b":   beside(func(s *cluster.Service) { asJob(s); on("node.hostname!=b")(s) }),
		"second.1 cannot run on b": func(w *world) { // each fits alone
			reserve := func(s *cluster.Service) {
				s.Spec.TaskTemplate.Resources = &swarm.ResourceRequirements{
					Reservations: &swarm.Resources{MemoryBytes: 400 << 20},
				}
			}
			w.editNode("b", func(n *cluster.Node) { n.Description.Resources.MemoryBytes = 500 << 20 })
			w.create("first", []string{"data"}, reserve)
			w.create("second", []string{"data"}, reserve)
		},
		"the global service other": beside(func(s *cluster.Service) {
			s.Spec.Mode = swarm.ServiceMode{Global: &swarm.GlobalService{}}
			on("node.hostname==a")(s)
		}),
		"--availability active b": func(w *world) {
			w.editNode("b", func(n *cluster.Node) { n.Spec.Availability = swarm.NodeAvailabilityPause })
		},
		"on a is too old":             old("a"),
		"on b is too old":             old("b"),
		"b is down":                   locked(func(w *world) { w.kill("b") }),
		"a is down, and there is no":  locked(func(w *world) { w.kill("a") }),
		"docker stop stranger":        locked(func(w *world) { w.machines["a"].stranger = "data" }),
		"too little space":            locked(func(w *world) { w.machines["b"].free = volumeSize - 1 }),
		"b has a volume data of its ": locked(func(w *world) { w.mayLose, w.machines["b"].volumes["data"] = true, 1 }),
	} {
		t.Run(want, func(t *testing.T) {
			inWorld(t, []string{"data"}, func(w *world) {
				prepare(w)
				time.Sleep(5 * time.Second)
				w.expectRefusal(want)(w.move(request{Node: "b", From: "a"}))
				if w.Snapshot().Len(cluster.KindVolume) > 0 {
					t.Error("a refused request was stored")
				}
			})
		})
	}
}

func TestMoveOfOneOfSeveralVolumesOfAName(t *testing.T) {
	inWorld(t, []string{"data"}, func(w *world) {
		w.do(func() { w.mayLose = true })
		w.create("web", []string{"cache"}, func(s *cluster.Service) {
			s.Spec.Mode.Replicated.Replicas, s.Spec.TaskTemplate.Placement = new(uint64(2)), &swarm.Placement{MaxReplicas: 1}
		})
		w.await("two replicas", time.Minute, func() bool { return len(w.Snapshot().VolumeNodes("cache")) == 2 })
		time.Sleep(time.Second)
		nodes := w.Snapshot().VolumeNodes("cache")
		to := strings.Trim("abc", strings.Join(nodes, ""))
		w.expectRefusal("--from NODE")(w.leader().Move(w.t.Context(), "cache", request{Node: to}))
		for range 2 { // the second finds the data there
			end := w.succeed(w.leader().Move(w.t.Context(), "cache", request{Node: to, From: nodes[0]}))
			if len(end.Replicas) != 1 {
				t.Errorf("stopped: %+v", end.Replicas)
			}
		}
		if got := w.runsOn("web"); len(got) != 3 || !strings.Contains(got, to) || !strings.Contains(got, nodes[1]) {
			t.Errorf("web runs on %s", got)
		}
	})
}

func TestNothingStopsWithoutTheImageOrDuringAJob(t *testing.T) {
	inWorld(t, []string{"data"}, func(w *world) {
		w.do(func() { w.machines["c"].noImage = true })
		if end := w.finish(w.move(request{Node: "c"})); !strings.Contains(end.Error, "image") || len(end.Replicas) > 0 {
			t.Errorf("without the image: %+v", end)
		}
		w.create("backup", []string{"data"}, asJob)
		w.expectOn("backup", "a")
		response, err := w.move(request{Node: "b"})
		time.Sleep(5 * time.Minute)
		status, _ := w.leader().Status(w.t.Context(), response.Plans[0].ID)
		if !strings.Contains(status.Waiting, "backup") || w.runsOn("db") != "a" || w.runsOn("backup") != "a" {
			t.Errorf("during the job: %+v", status)
		}
		w.expectRefusal("volume move data --cancel")(w.move(request{Node: "c"}))
		w.do(func() { w.jobsEnd = true })
		w.succeed(response, err)
	})
}

func TestMoveWaitsForAOneOffTask(t *testing.T) {
	inWorld(t, []string{"data"}, func(w *world) {
		w.editNode("a", func(n *cluster.Node) { n.Description = cluster.WithFeatureLevel(n.Description, 3) })
		snap := w.Snapshot()
		task, err := oneoff.NewTask(snap, snap.ServiceNamed("db"), api.RunRequest{}, "once", time.Now())
		if err != nil {
			t.Fatal(err)
		}
		w.do(func() { w.must(cluster.CreateOf(task)) })
		time.Sleep(time.Minute)
		response, err := w.move(request{Node: "b"})
		for _, change := range []cluster.Change{oneoff.Start(task), oneoff.Stop(task)} {
			time.Sleep(5 * time.Minute)
			if status, _ := w.leader().Status(t.Context(), response.Plans[0].ID); !strings.Contains(status.Waiting, "db.run") {
				t.Errorf("the move does not wait: %+v", status)
			}
			w.do(func() { w.must(change) })
		}
		w.succeed(response, err)
	})
}

func TestFailedMoveFromAPausedNodeRestartsTheReplica(t *testing.T) {
	inWorld(t, []string{"data"}, func(w *world) {
		w.editNode("a", func(n *cluster.Node) { n.Spec.Availability = swarm.NodeAvailabilityPause })
		w.do(func() {
			w.at = func(s cluster.TransferStep, m moment) error {
				if s == cluster.StepFinish && m == entered {
					w.kill("b")
				}
				return nil
			}
		})
		w.finish(w.move(request{Node: "b"}))
		w.expectOn("db", "a")
	})
}

func TestMoveAllChoosesTargetsWithRoom(t *testing.T) {
	inWorld(t, []string{"data"}, func(w *world) {
		w.do(func() {
			a := w.machines["a"]
			a.volumes["queue"], a.volumes["forgotten"], w.written["queue"] = 1, 1, 1
			w.machines["b"].free, w.machines["c"].free = volumeSize, 0
		})
		time.Sleep(time.Second)
		w.create("broker", []string{"queue"}, nil)
		w.expectOn("broker", "a")
		if response, err := w.leader().MoveAll(w.t.Context(), "a", true); err != nil || len(response.Plans) != 1 {
			t.Errorf("with space for one: %+v, %v", response, err)
		}
		w.do(func() { w.machines["c"].free = volumeSize })
		if changes, err := w.leader().PreviewAll(w.t.Context(), w.Snapshot(), "a"); err != nil || len(changes) != 2 ||
			!changes[0].Object.(*cluster.Volume).OutdatedOn("a") {
			t.Errorf("preview: %v, %v", changes, err)
		}
		first, err := w.leader().MoveAll(w.t.Context(), "a", false)
		if err != nil || !strings.Contains(first.Notes[0], "forgotten") {
			t.Fatalf("%+v, %v", first, err)
		}
		w.succeed(w.leader().MoveAll(w.t.Context(), "a", false))
		w.succeed(first, nil)
		if got := w.runsOn("db") + w.runsOn("broker"); got != "bc" && got != "cb" {
			t.Errorf("the services run on %s", got)
		}
		if again, err := w.leader().MoveAll(w.t.Context(), "a", false); err != nil || len(again.Plans) > 0 {
			t.Errorf("afterwards: %+v, %v", again, err)
		}
	})
}

func TestScheduledCopies(t *testing.T) {
	inWorld(t, []string{"data", "wal"}, func(w *world) {
		copies := 0
		count := func() (n int) { w.do(func() { n, copies = copies, 0 }); return n }
		entry := func() cluster.StandbyCopy { return w.Snapshot().Volume("wal").Copies[0] }
		w.do(func() {
			w.at = func(_ cluster.TransferStep, m moment) error {
				if m == performed {
					copies++
				}
				return nil
			}
		})
		w.expectRefusal("invalid schedule")(w.copy(request{Node: "c", Schedule: new("often")}))
		w.succeed(w.copy(request{Node: "c", Schedule: new("* * * * *")}))
		if time.Sleep(2 * time.Minute); count() != 3 {
			t.Error("want one copy at once, and one each minute")
		}
		w.do(func() { w.kill("c") })
		if time.Sleep(time.Minute); entry().Error != "c is down" || time.Since(entry().Taken) < time.Minute {
			t.Errorf("with the target down: %+v", entry())
		}
		w.do(func() {
			w.revive()
			for v := range w.state.Snapshot().Volumes() { // as after a day without a leader
				v = editable(v)
				v.Copies[0].Tried = time.Now().Add(-24 * time.Hour)
				w.must(cluster.UpdateOf(v))
			}
			w.step()
		})
		if time.Sleep(20 * time.Second); count() != 1 || entry().Error != "" {
			t.Errorf("want one copy for the missed times: %+v", entry())
		}
		if w.succeed(w.move(request{Node: "b"})); entry().From != "b" {
			t.Errorf("after a move: %+v", entry())
		}
		w.succeed(w.copy(request{Node: "c", Schedule: new("")}))
		count()
		if time.Sleep(2 * time.Minute); count() != 0 || entry().Taken.IsZero() {
			t.Errorf("after the end of the schedule: %+v", entry())
		}
	})
}

func TestACopyThatWouldLackDataReplacesNone(t *testing.T) {
	inWorld(t, []string{"data"}, func(w *world) {
		entry := func() cluster.StandbyCopy { return w.Snapshot().Volume("data").Copies[0] }
		w.succeed(w.copy(request{Node: "c", Schedule: new("* * * * *")}))
		whole := entry().Taken
		w.do(func() {
			w.machines["a"].linked = []volumecopy.LinkedData{{Service: "db", Link: "/data/ts", Target: "/ts"}}
		})
		const advice = "add 'miniswarm.backup.exclude: /ts' to the deploy.labels of db"
		if time.Sleep(2 * time.Minute); !entry().Taken.Equal(whole) || !strings.Contains(entry().Error, advice) {
			t.Errorf("after a renewal: %+v", entry())
		}
		w.expectRefusal(advice)(w.copy(request{Node: "b"}))
		w.expectRefusal(advice)(w.move(request{Node: "b"}))
		w.do(func() {
			for s := range w.state.Snapshot().Services() {
				next := *s
				next.Spec.Labels = map[string]string{"miniswarm.backup.exclude": "/ts"}
				w.must(cluster.UpdateOf(&next))
			}
		})
		if time.Sleep(2 * time.Minute); !entry().Taken.After(whole) || entry().Error != "" {
			t.Errorf("with the label: %+v", entry())
		}
	})
}

func TestAMissedCopyIsMadeUpFor(t *testing.T) {
	need.Time(t)
	for _, node := range []string{"a", "c"} {
		for when, early := range map[string]time.Duration{"before": time.Minute, "at": time.Millisecond} {
			t.Run(node+" dies "+when+" the time", func(t *testing.T) {
				inWorld(t, []string{"data", "wal"}, func(w *world) {
					entry := func() cluster.StandbyCopy { return w.Snapshot().Volume("wal").Copies[0] }
					w.succeed(w.copy(request{Node: "c", Schedule: new("@hourly")}))
					at := nextRenewal(entry())
					time.Sleep(time.Until(at) - early)
					w.do(func() { w.kill(node) })
					time.Sleep(3 * time.Minute)
					version := w.Snapshot().Volume("wal").Version
					if time.Sleep(time.Minute); entry().Error != node+" is down" ||
						w.Snapshot().Volume("wal").Version != version {
						t.Errorf("want the failure, stored once: %+v", entry())
					}
					w.do(w.revive)
					if time.Sleep(time.Minute); entry().Error != "" || entry().Taken.Before(at) {
						t.Errorf("after the return: %+v", entry())
					}
				})
			})
		}
	}
}

func TestADeadTargetIsNamedWithTheNextStep(t *testing.T) {
	inWorld(t, []string{"data"}, func(w *world) {
		w.do(func() { w.kill("b") })
		w.expectRefusal("try again when 'miniswarm node ls' shows it as Ready")(w.move(request{Node: "b"}))
		time.Sleep(time.Minute)
		w.expectRefusal("b is down; bring the node back")(w.move(request{Node: "b"}))
	})
}

func TestRestore(t *testing.T) {
	for _, source := range []string{"down", "removed", "alive"} {
		t.Run(source, func(t *testing.T) {
			inWorld(t, []string{"data", "wal"}, func(w *world) {
				w.expectRefusal("b has no copy")(w.move(request{Node: "b", FromCopy: true}))
				w.succeed(w.copy(request{Node: "b"}))
				w.succeed(w.copy(request{Node: "c", Schedule: new("* * * * *")}))
				taken := w.Snapshot().Volume("data").Copies[0].Taken
				w.expectRefusal("add --force")(w.move(request{Node: "b", FromCopy: true}))
				if source != "alive" {
					w.do(func() { w.kill("a") })
					time.Sleep(5 * time.Second)
				}
				if source == "removed" {
					w.do(func() {
						snap := w.state.Snapshot()
						w.must(simulate.NodeRemoval(snap, snap.Node("a"), time.Now())...)
					})
				}
				if time.Sleep(time.Minute); source != "alive" {
					if w.expectRefusal("--from-copy")(w.move(request{Node: "b"})); w.runsOn("db") != "" {
						t.Fatal("db has started by itself")
					}
				}
				w.do(func() { w.mayLose = true })
				response, err := w.move(request{Node: "b", FromCopy: true, Force: source == "alive"})
				if end := w.succeed(response, err); !response.Plans[0].Taken.Equal(taken) || len(end.Replicas) != 1 {
					t.Errorf("%+v led to %+v", response, end)
				}
				time.Sleep(time.Second)
				w.do(func() { w.mayLose = false; w.revive() })
				time.Sleep(2 * time.Minute)
				w.expectOn("db", "b")
				if c := w.Snapshot().Volume("wal").Copies; len(c) != 1 || c[0].From != "b" || c[0].Error != "" {
					t.Errorf("copies: %+v", c)
				}
			})
		})
	}
}

func TestAMoveBackSaysWhatBecomesOfOutdatedData(t *testing.T) {
	inWorld(t, []string{"data"}, func(w *world) {
		w.succeed(w.move(request{Node: "b"}))
		for node, says := range map[string]bool{"a": true, "c": false} {
			dry, err := w.move(request{Node: node, DryRun: true})
			if err != nil || strings.Contains(strings.Join(dry.Notes, "\n"), "If outdated data on") != says {
				t.Errorf("to %s: the notes are %q (%v)", node, dry.Notes, err)
			}
		}
	})
}

func TestRestoreGoesBackToTheSourceOfAMove(t *testing.T) {
	inWorld(t, []string{"data"}, func(w *world) {
		w.succeed(w.move(request{Node: "b"}))
		w.do(func() { w.kill("b"); w.mayLose = true })
		time.Sleep(5 * time.Second)
		w.succeed(w.move(request{Node: "a", FromCopy: true}))
		time.Sleep(time.Second)
		w.do(func() { w.mayLose = false; w.revive() })
		time.Sleep(10 * time.Second)
		w.expectOn("db", "a")
	})
}
