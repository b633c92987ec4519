package volumetransfer

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/stack/replicastore"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/orchestrator"
)

const (
	stepTime = 250 * time.Millisecond
	// settleSteps is enough for most updates and transfers.
	settleSteps = 16
	// idleSteps outlasts the restart delay.
	idleSteps = 3
)

// dataCluster has three nodes and one service. The test's goroutine drives the leader's loops, so that days can pass
// without their polling.
type dataCluster struct {
	*plannedStore
	t       *testing.T
	ctx     context.Context
	random  *rand.Rand
	ids     cluster.IDs
	nodes   map[string]*dataNode
	client  volumecopy.Client
	ledger  *ledger
	history []string

	coordinator *Coordinator
	calls       sync.WaitGroup
	clockOffset atomic.Int64 // of the leader, as a time.Duration

	workload
}

func newDataCluster(t *testing.T, seed uint64, dir string, totals map[string]int) *dataCluster {
	c := &dataCluster{
		plannedStore: &plannedStore{state: cluster.NewState()}, t: t, ctx: t.Context(),
		random: rand.New(rand.NewPCG(seed, 0)), ids: &lockedIDs{IDs: cluster.SeededIDs(seed)},
		nodes:  map[string]*dataNode{},
		ledger: &ledger{writes: map[writeID]*write{}, permanent: map[string]string{namedVolume: "named"}, totals: totals},
	}
	c.client.Dial = func(ctx context.Context, id string) (net.Conn, error) {
		if c.nodes[id].isDown.Load() {
			return nil, errors.New("the node is down")
		}
		return c.nodes[id].listener.Load().Dial(ctx, "", "")
	}
	c.startLeader()
	settings := &cluster.Cluster{FeatureLevel: cluster.CurrentFeatureLevel}
	settings.ID, settings.Spec.Name = "cluster", cluster.ClusterName
	settings.Spec.Orchestration.TaskHistoryRetentionLimit = new(pick[int64](c, 0, 1, 5))
	c.commit(cluster.CreateOf(settings), cluster.CreateOf(&cluster.Release{ID: "release", Stack: stackName}))
	for _, id := range []string{"a", "b", "c"} {
		c.addNode(id, filepath.Join(dir, id))
	}
	return c
}

func (c *dataCluster) addNode(id, dir string) {
	stored := &cluster.Node{Role: swarm.NodeRoleWorker}
	stored.ID, stored.Spec.Availability, stored.Status.State = id, swarm.NodeAvailabilityActive, swarm.NodeStateReady
	stored.Description = cluster.WithFeatureLevel(swarm.NodeDescription{Hostname: id}, cluster.CurrentFeatureLevel)
	c.commit(cluster.CreateOf(stored))
	engine, err := newDiskEngine(dir)
	c.must(err)
	c.nodes[id] = &dataNode{
		c: c, id: id, engine: engine, programs: map[string]*program{}, tasks: map[string]replicastore.Task{},
	}
	c.nodes[id].startDaemon()
}

func (c *dataCluster) close() {
	if c.t.Failed() {
		c.t.Log("history:\n" + strings.Join(c.history, "\n"))
	}
	c.stopCalls()
	for _, n := range c.nodes {
		n.powerOff()
	}
	time.Sleep(time.Minute) // some calls outlast their context
}

// dataClient is the real client, except that it pulls no images and magnifies sizes.
type dataClient struct{ volumecopy.Client }

func (dataClient) PullImage(context.Context, string, volumecopy.Image) error { return nil }

// Expiring makes the test's small volumes worth deleting from a full disk.
func (c dataClient) Expiring(ctx context.Context, node string, needed, adopted []string) (replicadata.Expiring, error) {
	e, err := c.Client.Expiring(ctx, node, needed, adopted)
	for i := range e.Volumes {
		e.Volumes[i].Size *= 100_000
	}
	return e, err
}

func (c *dataCluster) startLeader() {
	c.resetPlanner()
	now := func() time.Time { return time.Now().Add(time.Duration(c.clockOffset.Load())) }
	c.coordinator = New(Config{Store: c, Nodes: dataClient{c.client}, IDs: c.ids, Logger: noLog, Now: now})
}

func (c *dataCluster) stopCalls() {
	c.coordinator.forget(nil)
	c.calls.Wait()
}

// run lets the leader, the agents and the programs act a number of times, or until the cluster is idle.
func (c *dataCluster) run(steps int) {
	for idle := 0; steps > 0 && idle < idleSteps; steps-- {
		before := c.Snapshot().Index()
		c.coordinator.look(c.ctx, &c.calls)
		synctest.Wait()
		c.commit(c.plan(c.ids)...)
		for _, n := range c.readyNodes() {
			n.step()
		}
		c.sleep(stepTime)
		if idle++; c.Snapshot().Index() != before {
			idle = 0
		}
		for _, n := range c.readyNodes() {
			n.noteOverlaps(true)
		}
		c.noteSingleReplica()
		if c.oneIn(c.stepsPerWrite) {
			c.writeAll()
		}
	}
}

func (c *dataCluster) sleep(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
	c.noteUse()
}

func (c *dataCluster) noteUse() {
	for _, n := range c.nodes {
		for _, p := range n.programs {
			p.noteUse()
		}
	}
}

// noteSingleReplica tells the ledger which volumes the service uses while it has one replica.
func (c *dataCluster) noteSingleReplica() {
	s := c.service()
	if s == nil || *s.Spec.Mode.Replicated.Replicas != 1 {
		return
	}
	for _, n := range c.readyNodes() {
		for _, t := range n.serving() {
			if t.ServiceID == s.ID && !t.Stopping {
				for _, m := range n.programs[t.FullName()].mounts {
					if c.ledger.permanent[m.volume] == "" {
						c.noteEarlierCopies(m.volume, n)
					}
					c.ledger.permanent[m.volume] = "a single replica's"
				}
			}
		}
	}
}

// noteEarlierCopies is for a volume that becomes a single replica's. What its moves have left on other nodes has the
// same name, but was left by one of several.
func (c *dataCluster) noteEarlierCopies(volume string, home *dataNode) {
	current := home.writesOf(volume)
	isCurrent := func(id writeID) bool { return slices.Contains(current, id) }
	for _, n := range c.nodes {
		if _, err := os.Stat(n.engine.data(volume)); err == nil && n != home {
			c.ledger.earlierCopies = append(c.ledger.earlierCopies, n.engine.data(volume))
			c.ledger.replace(slices.DeleteFunc(n.writesOf(volume), isCurrent))
		}
	}
}

// pass lets a long time go by, in which only the expiry runs. The stores pause, because they poll unwritten volumes.
func (c *dataCluster) pass(d time.Duration) { c.passInRounds(1, d) }

func (c *dataCluster) passInRounds(rounds int, each time.Duration) {
	c.logf("  %s pass", time.Duration(rounds)*each)
	c.run(settleSteps)
	c.stopCalls()
	for _, n := range c.nodes {
		n.stopStore()
	}
	c.expire()
	for range rounds {
		c.sleep(each)
		c.expire()
	}
	for _, n := range sortedValues(c.nodes) {
		if n.host != nil {
			n.startStore()
		}
	}
}

// expire runs one round of the expiry, and checks the invariant.
func (c *dataCluster) expire() {
	for _, n := range c.nodes {
		if n.isFull.Load() {
			c.ledger.noteFullDisk(n.writes())
		}
	}
	if err := c.coordinator.expireOnce(c.ctx); err != nil {
		c.logf("  expiry: %v", err)
	}
	synctest.Wait()
	for _, n := range c.readyNodes() {
		n.reportVolumes()
	}
	c.audit()
}

func (c *dataCluster) audit() {
	c.noteUse()
	var existing []writeID
	for _, n := range c.nodes {
		existing = append(existing, n.writes()...)
	}
	if losses := c.ledger.audit(existing); len(losses) > 0 {
		c.t.Fatal(strings.Join(losses, "\n"))
	}
}

func (c *dataCluster) readyNodes() []*dataNode {
	return slices.DeleteFunc(sortedValues(c.nodes), func(n *dataNode) bool { return n.isDown.Load() })
}

func (c *dataCluster) commit(changes ...cluster.Change) {
	c.t.Helper()
	_, err := c.Propose(c.ctx, &cluster.Txn{Time: time.Now(), Changes: changes})
	c.must(err)
}

func (c *dataCluster) must(err error) {
	if err != nil {
		c.t.Helper()
		c.t.Fatal(err)
	}
}

func (c *dataCluster) logf(format string, args ...any) {
	c.history = append(c.history, time.Now().Format("Jan 02 15:04:05.00 ")+fmt.Sprintf(format, args...))
}

func (c *dataCluster) oneIn(n int) bool { return c.random.IntN(n) == 0 }

func pick[T any](c *dataCluster, choices ...T) T { return choices[c.random.IntN(len(choices))] }

// plannedStore is a [Store] in memory whose changes the planner observes.
type plannedStore struct {
	mu      sync.Mutex
	state   *cluster.State
	planner *orchestrator.Planner
}

func (s *plannedStore) resetPlanner() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.planner = orchestrator.New(orchestrator.Options{})
	s.planner.Reset(s.state.Snapshot())
}

func (s *plannedStore) plan(ids cluster.IDs) []cluster.Change {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.planner.Next(s.state.Snapshot(), time.Now(), ids).Changes
}

func (s *plannedStore) Snapshot() *cluster.Snapshot {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state.Snapshot()
}

func (s *plannedStore) Read(context.Context) (*cluster.Snapshot, error) { return s.Snapshot(), nil }

func (s *plannedStore) Update(ctx context.Context, f func(*cluster.Snapshot) (*cluster.Txn, error)) (uint64, error) {
	txn, err := f(s.Snapshot())
	if err != nil {
		return 0, err
	}
	return s.Propose(ctx, txn)
}

func (s *plannedStore) Propose(_ context.Context, txn *cluster.Txn) (uint64, error) {
	if txn == nil || len(txn.Changes) == 0 {
		return 0, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	events, err := s.state.Apply(txn, s.state.Index()+1)
	for _, event := range events {
		s.planner.Observe(event)
	}
	return s.state.Index(), err
}
