package e2e

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// faultCluster is a cluster of three managers and a worker with a service on all of them. Tests write to it and send
// requests to the service during each fault.
type faultCluster struct {
	*testCluster
	ledger *writeLog
	// uneven says that replicas may have moved. They are spread after the scenario, when no probe counts failures.
	uneven bool
}

// newFaultCluster creates the cluster in a lab of its own. If diskMiB is positive, each daemon has a disk of that size.
func newFaultCluster(t *testing.T, name string, diskMiB int) *faultCluster {
	t.Helper()
	c := ownCluster(t, name, lab.Options{Nodes: 4, Managers: 3, Cluster: true, DiskMiB: diskMiB})
	c.waitAllReady(t)
	c.miniswarm(t, "vm1", "service", "create", "--detach", "--name", "w", "--replicas", "8", "--publish", "8080:8000",
		c.witness+":1")
	c.waitRouted(t, c.waitRunning(t, "w", 8), 8080, "vm1", "vm2", "vm3", "vm4")
	return &faultCluster{testCluster: c, ledger: &writeLog{c: c}}
}

// scenario is a fault, after which the cluster becomes healthy again.
type scenario struct {
	name string
	do   func(t *testing.T)
}

func (f *faultCluster) runScenarios(t *testing.T, all []scenario) {
	t.Helper()
	for _, s := range all {
		if !t.Run(s.name, func(t *testing.T) {
			began := time.Now()
			s.do(t)
			if f.uneven {
				f.uneven = false
				f.spreadReplicas(t)
			}
			t.Logf("took %.1f s", time.Since(began).Seconds())
		}) {
			return // the next scenario needs a healthy cluster
		}
	}
}

// Faults happen on real machines, one after the other in two clusters (docs/explanation/reliability.md has the F
// numbers). Acknowledged writes remain, no container restarts without need, and the cluster is healthy again after each
// fault.
func TestFaults(t *testing.T) {
	needLab(t)
	t.Parallel()
	t.Run("networks and processes", testNetworkFaults)
	t.Run("engines, disks and machines", testMachineFaults)
}

func testNetworkFaults(t *testing.T) {
	f := newFaultCluster(t, "netfaults", 0)
	f.runScenarios(t, []scenario{
		{"a node stops or starves for less than the grace period", f.starved},
		{"a node is cut off for less than the grace period", f.shortCut},
		{"a link flaps (F11)", f.flapping},
		{"the leader's process stops until another manager leads", f.reelection},
		{"two managers do not reach each other (F10)", f.bridge},
		{"packets between leader and follower are lost one way (F9)", f.oneWay},
		{"all packets from or to the leader are lost (F9)", f.muteAndDeaf},
		{"the leader's process stops until its tasks are replaced (F13)", f.stopped},
		{"a machine is frozen (F30)", f.frozen},
	})
}

func testMachineFaults(t *testing.T) {
	f := newFaultCluster(t, "faults", 400)
	f.runScenarios(t, []scenario{
		{"the engine hangs (F24)", f.engineHangs},
		{"a container is renamed and paused by hand (F25)", f.renamed},
		{"disks are full (F5), and a follower needs a snapshot (F14)", f.fullDisks},
		{"the leader's disk hangs (F7)", f.hangingDisk},
		{"a node and the leader fail during a rolling update (F43)", f.together},
		{"a manager is replaced while another is down", f.replaced},
		{"another program deletes all firewall rules (F41)", f.waitFlushed},
	})
}

// nodes returns the hosts of the cluster.
func (f *faultCluster) nodes() []string { return slices.Concat(f.managers, f.workers) }

// publishedAddrs returns the addresses of the published port on all hosts of the cluster except those in but.
func (f *faultCluster) publishedAddrs(but ...string) []string {
	var all []string
	for _, host := range f.nodes() {
		if !slices.Contains(but, host) {
			all = append(all, f.addr(host, 8080))
		}
	}
	return all
}

// taskIDs returns all tasks that the cluster remembers, with their desired states. A restart adds a task.
func (f *faultCluster) taskIDs(t *testing.T) map[string]swarm.TaskState {
	t.Helper()
	ids := map[string]swarm.TaskState{}
	eventually(t, "tasks are listed", stepTimeout, func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		all, err := f.swarm(f.leader()).TaskList(ctx, swarm.TaskListOptions{})
		for _, task := range all {
			ids[task.ID] = task.DesiredState
		}
		return err
	})
	return ids
}

// waitHealthy waits until the cluster is as it was before any fault, and checks that it remembers every acknowledged
// write.
func (f *faultCluster) waitHealthy(t *testing.T) []replica {
	t.Helper()
	f.waitAllReady(t)
	f.waitReachable(t, len(f.managers))
	f.ledger.check(t, f.managers...)
	var now []replica
	eventually(t, "every container has a task, and every node reaches every replica", stepTimeout, func() (err error) {
		// A node may be set Down just after its fault has ended, so the replicas may still change.
		if now, err = f.checkConverged(t.Context(), "w", 8); err != nil {
			return err
		}
		if err := f.checkContainers(t.Context()); err != nil {
			return err
		}
		for _, addr := range f.publishedAddrs() {
			if err := askAllReplicas(byShortID(now), 24, func() (response, error) {
				return ask(t.Context(), addr)
			}, ""); err != nil {
				return fmt.Errorf("%s: %w", addr, err)
			}
		}
		return nil
	})
	return now
}

// spreadReplicas makes sure that every host has replicas, because the next fault needs them.
func (f *faultCluster) spreadReplicas(t *testing.T) {
	t.Helper()
	if got := replicasPerHost(f.waitHealthy(t)); len(got) == len(f.nodes()) {
		return
	}
	f.miniswarm(t, f.leader(), "service", "update", "--detach", "--force", "--update-parallelism", "0", "w")
	eventually(t, "replicas are on every host", stepTimeout, func() error {
		all, err := f.checkConverged(t.Context(), "w", 8)
		if got := replicasPerHost(all); err == nil && len(got) != len(f.nodes()) {
			err = fmt.Errorf("spread as %v", got)
		}
		return err
	})
	f.waitHealthy(t)
}

// expectShortSilenceWithoutEffect is expectNoEffect for a fault that silences a node for less than the grace period.
func (f *faultCluster) expectShortSilenceWithoutEffect(t *testing.T, through []string, fault func()) {
	t.Helper()
	f.allowSilence(t)
	f.expectNoEffect(t, through, fault)
}

// expectNoEffect carries out a fault that must not affect any task: afterwards the cluster has the same tasks and
// containers as before, and it still accepts writes through the managers named.
func (f *faultCluster) expectNoEffect(t *testing.T, through []string, fault func()) {
	t.Helper()
	before, tasks := f.waitHealthy(t), f.taskIDs(t)
	w := f.ledger.write(t, through...)
	w.acknowledged(t, 5)
	fault()
	ended := time.Now()
	took := w.next(t, ended)
	w.stop()
	t.Logf("longest time without an acknowledged write: %.2f s", took.Seconds())
	after := f.waitHealthy(t)
	expectSameContainers(t, before, after)
	if now := f.taskIDs(t); !maps.Equal(tasks, now) {
		t.Errorf("tasks were %v and are %v", tasks, now)
	}
}

// applyFault starts a fault, waits, and ends it.
func applyFault(t *testing.T, during time.Duration, do, undo func(context.Context) error) {
	t.Helper()
	ctx := t.Context()
	if err := do(ctx); err != nil {
		t.Fatal(err)
	}
	time.Sleep(during)
	if err := undo(ctx); err != nil {
		t.Fatal(err)
	}
}

// onHost binds an operation of the lab to a host.
func onHost(host string, do func(context.Context, string) error) func(context.Context) error {
	return func(ctx context.Context) error { return do(ctx, host) }
}

func (f *faultCluster) starved(t *testing.T) {
	follower := f.others(f.currentLeader(t))[0]
	for _, c := range []struct {
		name, host string
		stop       func(context.Context, string) error
	}{
		{"daemon of a worker stopped", "vm4", f.PauseDaemon},
		{"daemon of a follower stopped", follower, f.PauseDaemon},
		{"machine of a worker frozen", "vm4", f.Pause},
	} {
		t.Run(c.name, func(t *testing.T) {
			f.expectShortSilenceWithoutEffect(t, f.others(follower), func() {
				applyFault(t, 2*time.Second, onHost(c.host, c.stop), onHost(c.host, f.Resume))
			})
		})
	}
	t.Run("worker with little processor time", func(t *testing.T) {
		f.expectShortSilenceWithoutEffect(t, f.others(follower), func() {
			must(t, f.Starve(t.Context(), "vm4", 0.3))
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			for range 2 {
				go func() { _ = f.Exec(ctx, "vm4", []string{"sh", "-c", "while :; do :; done"}, lab.Stdio{}) }()
			}
			<-ctx.Done()
			must(t, f.Resume(t.Context(), "vm4"))
		})
	})
}

func (f *faultCluster) shortCut(t *testing.T) {
	leader := f.currentLeader(t)
	follower := f.others(leader)[0]
	for what, host := range map[string]string{"a worker": "vm4", "a follower": follower} {
		t.Run(what, func(t *testing.T) {
			p := startProbe(t, f.publishedAddrs(host)...)
			var lost time.Time
			f.expectShortSilenceWithoutEffect(t, f.others(follower), func() {
				lost = time.Now()
				applyFault(t, 1500*time.Millisecond, onHost(host, f.Cut), onHost(host, f.Heal))
			})
			p.expectRecovered(t, "clients of the other nodes", lost)
		})
	}
}

func (f *faultCluster) flapping(t *testing.T) {
	follower := f.others(f.currentLeader(t))[0]
	f.expectShortSilenceWithoutEffect(t, f.others(follower), func() {
		for range 4 {
			applyFault(t, 800*time.Millisecond, onHost(follower, f.Cut), onHost(follower, f.Heal))
			time.Sleep(800 * time.Millisecond)
		}
	})
}

// reelection stops the leader's process only until another manager leads.
func (f *faultCluster) reelection(t *testing.T) {
	leader := f.currentLeader(t)
	p := startProbe(t, f.publishedAddrs()...)
	f.expectShortSilenceWithoutEffect(t, f.others(leader), func() {
		began := time.Now()
		must(t, f.PauseDaemon(t.Context(), leader))
		w := f.ledger.write(t, f.others(leader)...)
		w.next(t, began.Add(100*time.Millisecond)) // leave out writes that had begun before
		w.stop()
		must(t, f.Resume(t.Context(), leader))
	})
	if now := f.currentLeader(t); now == leader {
		t.Errorf("%s still leads", now)
	}
	p.expectNoFailures(t, "while the leader's process was stopped")
}

func (f *faultCluster) bridge(t *testing.T) {
	leader := f.currentLeader(t)
	a, b := f.others(leader)[0], f.others(leader)[1]
	// The followers do not reach each other, but both reach the leader: this affects nothing.
	f.expectNoEffect(t, f.managers, func() {
		ctx := t.Context()
		must(t, f.Lose(ctx, a, b, 100))
		must(t, f.Lose(ctx, b, a, 100))
		time.Sleep(4 * time.Second) // longer than any election
		if now := f.currentLeader(t); now != leader {
			t.Errorf("%s leads instead of %s, which both followers reach", now, leader)
		}
		must(t, f.Heal(ctx, a))
	})
	// One follower does not reach the leader, only the other follower. It must not take over leadership.
	ctx := t.Context()
	must(t, f.Lose(ctx, a, leader, 100))
	must(t, f.Lose(ctx, leader, a, 100))
	w := f.ledger.write(t, leader, b)
	time.Sleep(4 * time.Second)
	took := w.next(t, time.Now())
	w.stop()
	t.Logf("longest time without an acknowledged write: %.2f s", took.Seconds())
	must(t, f.Heal(ctx, a))
	if now := f.currentLeader(t); now != leader {
		t.Errorf("%s leads instead of %s, which had a majority all the time", now, leader)
	}
	f.spreadReplicas(t)
}

func (f *faultCluster) oneWay(t *testing.T) {
	leader := f.currentLeader(t)
	follower, rest := f.others(leader)[0], f.others(leader)[1]
	for what, way := range map[string][2]string{
		"the follower does not hear the leader": {leader, follower},
		"the leader does not hear the follower": {follower, leader},
	} {
		t.Run(what, func(t *testing.T) {
			f.expectShortSilenceWithoutEffect(t, []string{leader, rest}, func() {
				applyFault(t, 2*time.Second, func(ctx context.Context) error {
					return f.Lose(ctx, way[0], way[1], 100)
				}, onHost(follower, f.Heal))
			})
			if now := f.currentLeader(t); now != leader {
				t.Errorf("%s leads instead of %s, which had a majority all the time", now, leader)
			}
		})
	}
}

func (f *faultCluster) muteAndDeaf(t *testing.T) {
	ctx := t.Context()
	for what, lose := range map[string]func(leader string) error{
		"sends no packets":    func(leader string) error { return f.Lose(ctx, leader, "", 100) },
		"receives no packets": func(leader string) error { return f.Lose(ctx, "", leader, 100) },
	} {
		t.Run(what, func(t *testing.T) {
			leader := f.currentLeader(t)
			w := f.ledger.write(t, f.others(leader)...)
			w.acknowledged(t, 5)
			lost := time.Now()
			must(t, lose(leader))
			t.Logf("leader %s -> no writes for %.2f s", what, w.next(t, lost.Add(200*time.Millisecond)).Seconds())
			must(t, f.Heal(ctx, leader))
			w.next(t, time.Now())
			w.stop()
			f.waitHealthy(t)
		})
	}
	f.spreadReplicas(t)
}

// stopped stops the leader's process until the other nodes have replaced its tasks. When the process continues, it
// still acts as the leader and has a write pending. It must not commit that write alone, and must end the containers
// that were replaced.
func (f *faultCluster) stopped(t *testing.T) {
	ctx := t.Context()
	leader := f.currentLeader(t)
	rest := append(f.others(leader), "vm4")
	mine := replicasOn(f.waitHealthy(t), leader)
	w := f.ledger.write(t, f.others(leader)...)
	w.acknowledged(t, 5)
	p := startProbe(t, f.publishedAddrs()...)
	lost := time.Now()
	must(t, f.PauseDaemon(ctx, leader))
	late := make(chan error, 1)
	go func() { late <- f.ledger.tryWrite(ctx, leader) }() // waits in the socket of the stopped process
	t.Logf("leader stopped -> no writes for %.2f s", w.next(t, lost.Add(200*time.Millisecond)).Seconds())
	eventually(t, "replacements of its replicas run on the other nodes", stepTimeout, func() error {
		all, err := f.tryReplicas(ctx, "w")
		if n := len(replicasOn(all, rest...)); err != nil || n != 8 {
			return fmt.Errorf("%d replicas on the other nodes: %w", n, err)
		}
		return nil
	})
	t.Logf("leader stopped -> its replicas replaced on the other nodes: %.1f s", time.Since(lost).Seconds())
	moved := replicasOn(f.replicas(t, "w"), rest...)
	tasks := f.taskIDs(t)
	p.expectNoFailures(t, "while the leader's process was stopped") // its containers kept serving
	must(t, f.Resume(ctx, leader))
	now := f.waitHealthy(t)
	expectSameContainers(t, moved, now)
	for _, r := range mine {
		if slices.ContainsFunc(now, func(n replica) bool { return n.id == r.id }) {
			t.Errorf("%s still runs on %s, but its task was replaced", r.name, r.host)
		}
	}
	if after := f.taskIDs(t); len(after) != len(tasks) {
		t.Errorf("%d tasks after the old leader came back, %d before", len(after), len(tasks))
	}
	w.stop()
	t.Logf("the write that waited in the old leader: %v", <-late) // if nil, the ledger expects this write to remain
	f.spreadReplicas(t)
}

// frozen stops all processes of a machine, those in its containers too. Its kernel still responds to pings and accepts
// connections.
func (f *faultCluster) frozen(t *testing.T) {
	ctx := t.Context()
	leader := f.currentLeader(t)
	host := f.others(leader)[0]
	rest := append(f.others(host), "vm4")
	before := f.waitHealthy(t)
	p := startProbe(t, f.publishedAddrs(host)...)
	w := f.ledger.write(t, f.others(host)...)
	lost := time.Now()
	must(t, f.Pause(ctx, host))
	eventually(t, "its replicas are replaced on the other nodes", stepTimeout, func() error {
		tasks, err := f.tasks(ctx, "w")
		n := 0
		for _, task := range tasks {
			if task.Status.State == swarm.TaskStateRunning &&
				!slices.ContainsFunc(replicasOn(before, host), func(r replica) bool { return r.task == task.ID }) {
				n++
			}
		}
		if err != nil || n != 8 || len(tasks) != 8 {
			return fmt.Errorf("%d of %d tasks run on the other nodes: %w", n, len(tasks), err)
		}
		return nil
	})
	t.Logf("machine frozen -> its replicas replaced on the other nodes: %.1f s", time.Since(lost).Seconds())
	took := w.next(t, lost)
	w.stop()
	t.Logf("longest time without an acknowledged write: %.2f s", took.Seconds())
	p.expectRecovered(t, "clients of the other nodes", lost)
	must(t, f.Resume(ctx, host))
	now := f.waitHealthy(t)
	expectSameContainers(t, replicasOn(before, rest...), now)
	for _, r := range replicasOn(before, host) {
		if slices.ContainsFunc(now, func(n replica) bool { return n.id == r.id }) {
			t.Errorf("%s still runs on %s, but its task was replaced", r.name, r.host)
		}
	}
	f.spreadReplicas(t)
}

// engineHangs stops the process of Docker Engine: its socket accepts connections, but nothing responds. Containers keep
// serving, and the node keeps its tasks.
func (f *faultCluster) engineHangs(t *testing.T) {
	p := startProbe(t, f.publishedAddrs()...)
	f.expectNoEffect(t, f.managers, func() {
		applyFault(t, 5*time.Second, onHost("vm4", f.PauseEngine), onHost("vm4", f.Resume))
	})
	p.expectNoFailures(t, "while the engine of vm4 hung")
	f.miniswarm(t, f.leader(), "service", "scale", "--detach", "w=12")
	f.waitRunning(t, "w", 12)
	f.miniswarm(t, f.leader(), "service", "scale", "--detach", "w=8")
	f.spreadReplicas(t)
}

// renamed renames a container and pauses it. miniswarm knows the container by its labels. It leaves the container
// paused, as Docker Swarm does, and the task continues with the container.
func (f *faultCluster) renamed(t *testing.T) {
	ctx := t.Context()
	f.expectNoEffect(t, f.managers, func() {
		r := replicasOn(f.replicas(t, "w"), "vm4")[0]
		must(t, f.engine("vm4").ContainerRename(ctx, r.id, "somebody-elses-idea"))
		must(t, f.engine("vm4").ContainerPause(ctx, r.id))
		time.Sleep(time.Second)
		must(t, f.engine("vm4").ContainerUnpause(ctx, r.id))
	})
	r := replicasOn(f.replicas(t, "w"), "vm4")
	f.miniswarm(t, f.leader(), "service", "update", "--detach", "--force", "--update-parallelism", "0", "w")
	eventually(t, "the renamed container is replaced like any other", stepTimeout, func() error {
		all, err := f.checkConverged(ctx, "w", 8)
		if err == nil && slices.ContainsFunc(all, func(n replica) bool { return n.id == r[0].id }) {
			err = fmt.Errorf("the old container still runs")
		}
		return err
	})
	f.spreadReplicas(t)
}

// together updates a service. During the update one of the nodes loses power, and then the leader's process is killed.
// The update still completes.
func (f *faultCluster) together(t *testing.T) {
	ctx := t.Context()
	leader := f.currentLeader(t)
	w := f.ledger.write(t, f.others(leader)...)
	p := startProbe(t, f.publishedAddrs("vm4")...)
	f.miniswarm(t, leader, "service", "update", "--detach", "--update-order", "start-first",
		"--update-parallelism", "2", "--update-monitor", "1s", "--image", f.witness+":2", "w")
	updated := func(r replica) bool { return strings.Contains(r.image, "/witness:2") }
	eventually(t, "the update has begun", stepTimeout, func() error {
		all, err := f.tryReplicas(ctx, "w")
		if err == nil && !slices.ContainsFunc(all, updated) {
			err = fmt.Errorf("no replica runs the new version")
		}
		return err
	})
	failing := time.Now()
	must(t, f.Fail(ctx, "vm4"))
	must(t, f.KillDaemon(ctx, leader))
	lost := time.Now()
	t.Logf("a node and the leader's process lost -> no writes for %.2f s", w.next(t, lost).Seconds())
	must(t, f.StartDaemon(ctx, leader)) // only this daemon stops the old replicas there
	var now []replica
	eventually(t, "eight replicas of the new version run on the other nodes", 2*stepTimeout, func() (err error) {
		if now, err = f.checkConverged(ctx, "w", 8); err != nil {
			return err
		}
		for _, r := range now {
			if !updated(r) || r.host == "vm4" {
				return fmt.Errorf("%s on %s runs %s", r.name, r.host, r.image)
			}
		}
		return nil
	})
	t.Logf("a node and the leader's process lost -> update complete after %.1f s", time.Since(lost).Seconds())
	w.stop()
	p.expectRecovered(t, "clients of the other nodes", failing)
	must(t, f.Start(ctx, "vm4"))
	f.spreadReplicas(t)
}

// replaced replaces a manager that is down for good. With the new manager the cluster survives the loss of another one.
// If the old manager returns after all, it is not part of the cluster.
func (f *faultCluster) replaced(t *testing.T) {
	ctx := t.Context()
	leader := f.currentLeader(t)
	down, other := f.others(leader)[0], f.others(leader)[1]
	must(t, f.Fail(ctx, down))
	f.waitNodeState(t, down, "Down")
	token := strings.TrimSpace(f.miniswarm(t, leader, "token", "-q", "manager"))
	f.miniswarm(t, "vm4", "leave")
	f.miniswarm(t, leader, "node", "rm", "--force", "vm4")
	f.miniswarm(t, "vm4", "join", "--token", token, f.addr(leader, 2377))
	f.waitReachable(t, 3)
	f.miniswarm(t, leader, "node", "demote", down)
	f.miniswarm(t, leader, "node", "rm", "--force", down)
	f.managers, f.workers = []string{leader, other, "vm4"}, nil
	f.spreadReplicas(t)
	must(t, f.KillDaemon(ctx, leader))
	w := f.ledger.write(t, f.others(leader)...)
	w.next(t, time.Now())
	w.stop()
	must(t, f.StartDaemon(ctx, leader))
	must(t, f.Start(ctx, down))
	eventually(t, "the replaced manager reports its removal and has no containers", stepTimeout, func() error {
		all, err := f.taskContainers(ctx, down, true)
		if said := f.brokenStore(t, down); err != nil || len(all) > 0 || !strings.Contains(said, "removed") {
			return fmt.Errorf("its Swarm error is %q, and it has %d containers: %w", said, len(all), err)
		}
		return nil
	})
	t.Logf("the replaced manager reports: %s", f.brokenStore(t, down))
	f.spreadReplicas(t)
}
