package sim

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent/docker/fake"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/manager/identity"
	"github.com/miniswarm/miniswarm/raftstore"
	"github.com/miniswarm/miniswarm/raftstore/transporttest"
)

const (
	clusterID        = "cluster000000000000000001"
	snapshotEvery    = 150
	keepEntries      = 40
	foreignContainer = "somebody-elses" // a container on every host that does not belong to the cluster
)

// injectedBugs are the bugs of a world.
type injectedBugs struct {
	// falseSync: the log reports data as synced before it is on disk. This is equivalent to a store that acknowledges
	// writes before its fsync.
	falseSync bool
	// earlyStop: containers are reported as stopped while they still run.
	earlyStop bool
	// staleReads: managers answer reads from their own replica without asking the others.
	staleReads bool
	// forged: the leader gets replies in the name of other members.
	forged forgedReply
	// lostRemovals: the removal of a stack's service is acknowledged, but not made.
	lostRemovals bool
	// lostExitCodes: engines report 0 for every program that exits.
	lostExitCodes bool
}

// options are the parameters of a run.
type options struct {
	seed uint64
	bugs injectedBugs
	// faults are the kinds of faults that are drawn; nil means all.
	faults []faultKind
	// overload takes the place of the faults, in a cluster with more workers and fixed roles.
	overload func(*world, *rand.Rand)
	// stacks replaces the clients and the operator by the user of TestStacks, in a cluster with fixed roles.
	stacks bool
	// script takes the place of that user and the faults.
	script func(context.Context, *stackRun)
}

// world is a simulated cluster with its machines.
type world struct {
	seed        uint64
	dir         string
	net         *network
	raftNetwork *transporttest.Network // between stores; nil if the stores use net
	hosts       []*host
	managers    int         // initial number; they are the first hosts
	rolesChange bool        // nodes are promoted and demoted
	created     atomic.Bool // the first manager has created the cluster
	ca          *identity.CA
	logger      *slog.Logger
	bugs        injectedBugs
	started     time.Time
	invariants  *invariants
	cutChanges  atomic.Int64 // counts the changes of network cuts
	cutMu       sync.Mutex   // see syncCuts
	programs    *programs    // nil unless containers serve requests, as in TestRollouts

	mu         sync.Mutex // guards all below
	lines      []string
	violations []string
	stores     []*raftstore.Store // including closed ones
}

// result is the result of a run.
type result struct {
	trace      string
	violations []string
	acked      int // requests that succeeded
	ops        int
	converged  time.Duration // after the last fault
	history    []porcupine.Operation
}

// run runs a seed.
func run(t *testing.T, o options) (r result) {
	inWorld(t, o, func(ctx context.Context, w *world) { r = w.play(ctx, o) })
	r.linearizable()
	return r
}

// inWorld calls play on virtual time, with a world that has no machines yet.
func inWorld(t *testing.T, o options, play func(context.Context, *world)) {
	dir, err := os.MkdirTemp(diskDir(), "miniswarm-sim-")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	synctest.Test(t, func(t *testing.T) {
		w := &world{seed: o.seed, dir: dir, bugs: o.bugs, started: time.Now(), net: newNetwork(o.seed)}
		w.logger = slog.New(slog.DiscardHandler)
		if *verbose {
			w.logger = slog.New(slog.NewTextHandler(traceWriter{w},
				&slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
					if a.Key == slog.TimeKey {
						return slog.Attr{}
					}
					return a
				}}))
		}
		w.invariants = newInvariants(w)
		play(t.Context(), w)
	})
}

// diskDir returns the directory for the disks. It is in memory where possible, so that thousands of seeds do not wait
// for a real disk.
func diskDir() string {
	if info, err := os.Stat("/dev/shm"); err == nil && info.IsDir() {
		return "/dev/shm"
	}
	return ""
}

type traceWriter struct{ w *world }

func (t traceWriter) Write(p []byte) (int, error) {
	t.w.trace("    %s", strings.TrimSpace(string(p)))
	return len(p), nil
}

func (w *world) trace(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lines = append(w.lines, fmt.Sprintf("%8.3f ", time.Since(w.started).Seconds())+fmt.Sprintf(format, args...))
}

// violation records that an invariant does not hold.
func (w *world) violation(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	w.trace("VIOLATION %s", text)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.violations = append(w.violations, fmt.Sprintf("at %.3f s: ", time.Since(w.started).Seconds())+text)
}

// startFailed records that a daemon does not start.
func (w *world) startFailed(h *host, err error) {
	w.violation("%s: the daemon does not start: %v", h, err)
}

// random returns a random source for one purpose, so that the numbers do not depend on the order of goroutines.
func (w *world) random(purpose uint64) *rand.Rand { return rand.New(rand.NewPCG(w.seed, purpose)) }

// initialManagers returns the managers that joining nodes know.
func (w *world) initialManagers() []protocol.ManagerAddr {
	var out []protocol.ManagerAddr
	for _, h := range w.hosts[:w.managers] {
		out = append(out, protocol.ManagerAddr{NodeID: h.id(), Addr: address(h.i)})
	}
	return out
}

// possibleManagers returns the hosts that may be managers.
func (w *world) possibleManagers() []*host {
	if w.rolesChange {
		return w.hosts
	}
	return w.hosts[:w.managers]
}

// runningManagers returns the managers of all hosts that have one now.
func (w *world) runningManagers() (all []*managerProcess) {
	for _, h := range w.hosts {
		if g := h.managerProcess(); g != nil {
			all = append(all, g)
		}
	}
	return all
}

// pickManager draws a host to which a client sends its request.
func (w *world) pickManager(r *rand.Rand) *host {
	may := w.possibleManagers()
	n := r.IntN(len(may))
	for i := range may {
		if h := may[(n+i)%len(may)]; !w.rolesChange || h.managerProcess() != nil {
			return h
		}
	}
	return may[n]
}

// build creates the machines.
func (w *world) build(size *rand.Rand, o options) error {
	w.managers = 3
	if size.IntN(4) == 0 {
		w.managers = 5
	}
	// messages without delay would come faster than the stores handle them
	if size.IntN(2) == 0 && w.bugs.forged != snapshotReplies {
		w.raftNetwork = transporttest.NewNetwork(w.seed)
	}
	w.rolesChange = size.IntN(4) == 0 || w.bugs.forged != "" || *members
	workers := 2
	if o.overload != nil {
		workers, w.rolesChange = 10-w.managers, false // smaller clusters have no rule for a mass silence
	}
	w.rolesChange = w.rolesChange && !o.stacks
	return w.addHosts(workers)
}

// addHosts creates the machines of the managers and of that many workers.
func (w *world) addHosts(workers int) error {
	var err error
	if w.ca, err = identity.NewCA(identity.CAConfig{}); err != nil {
		return err
	}
	for i := range w.managers + workers {
		h := &host{w: w, i: i, manager: i < w.managers, engine: fake.New(), mesh: &mesh{}}
		h.setID(fmt.Sprintf("node%021d", i))
		h.state = filepath.Join(w.dir, h.String())
		h.disk = &disk{h: h, dir: filepath.Join(w.dir, h.String()+"-store-0"), rand: w.random(1000 + uint64(i))}
		if err := os.Mkdir(h.state, 0o700); err != nil {
			return err
		}
		for v := 1; v <= 3; v++ {
			h.engine.SetImage(fmt.Sprint("app:", v), fake.Program{})
		}
		h.engine.SetImage(failingImage, fake.Program{Exits: 500 * time.Millisecond, ExitCode: 1})
		h.engine.SetImage(completingImage, fake.Program{Exits: time.Second})
		other := &engineclient.Container{Name: foreignContainer}
		other.Config.Image = "app:1"
		id, err := h.engine.Create(context.Background(), other)
		if err != nil {
			return err
		}
		if err := h.engine.Start(context.Background(), id); err != nil {
			return err
		}
		if err := h.issueCertificate(w.ca); err != nil {
			return err
		}
		w.hosts = append(w.hosts, h)
	}
	for _, h := range w.hosts {
		h.learnManagers(w.initialManagers())
	}
	return nil
}

// initialObjects creates the cluster object, all nodes and the ingress network.
func (w *world) initialObjects() *cluster.Txn {
	key, err := w.ca.KeyPEM()
	if err != nil {
		panic(err)
	}
	tokens, err := identity.NewJoinTokens(w.ca.Root().PEM(), nil)
	if err != nil {
		panic(err)
	}
	c := &cluster.Cluster{RootCA: w.ca.Root().PEM(), RootCAKey: key, JoinTokens: tokens, MeshKey: make([]byte, 32)}
	c.ID, c.Spec.Name, c.DefaultAddrPool, c.SubnetSize, c.DataPathPort = clusterID, cluster.ClusterName,
		[]string{"10.64.0.0/12"}, 24, 4789
	limit := int64(historyLimit)
	c.Spec.Orchestration.TaskHistoryRetentionLimit = &limit
	c.Spec.Dispatcher.HeartbeatPeriod = time.Second
	if w.programs != nil { // the defaults, because the rules for crashes read the task history
		limit, c.Spec.Dispatcher.HeartbeatPeriod = 5, 5*time.Second
	}
	ingress := &cluster.Network{}
	ingress.ID, ingress.Spec.Name, ingress.Spec.Ingress, ingress.Spec.Scope = "ingress000000000000000001", "ingress",
		true, "swarm"
	ingress.Spec.DriverConfiguration = &swarm.Driver{Name: "overlay"}
	txn := &cluster.Txn{Changes: []cluster.Change{cluster.CreateOf(c), cluster.CreateOf(ingress)}}
	for _, h := range w.hosts {
		n := &cluster.Node{Role: swarm.NodeRoleWorker}
		if h.manager {
			n.Role = swarm.NodeRoleManager
		}
		n.ID, n.Spec.Role, n.Spec.Availability, n.Spec.Labels = h.id(), n.Role, swarm.NodeAvailabilityActive,
			map[string]string{}
		n.Status = swarm.NodeStatus{State: swarm.NodeStateUnknown}
		txn.Changes = append(txn.Changes, cluster.CreateOf(n))
	}
	return txn
}

// startHosts starts the first manager, then the other hosts, which join its cluster.
func (w *world) startHosts(life context.Context, running *sync.WaitGroup) error {
	for i, h := range w.hosts {
		h.enabled.Store(true)
		running.Go(func() { h.runDaemons(life) })
		if i == 0 {
			if !w.waitUntil(time.Minute, func() bool { s := w.leaderSnapshot(); return s != nil && s.Cluster() != nil }) {
				return fmt.Errorf("the first manager does not create the cluster")
			}
			w.created.Store(true)
		}
	}
	if !w.waitUntil(time.Minute, func() bool {
		l := w.leader()
		ready, voters := 0, 0
		if l == nil {
			return false
		}
		for n := range l.store.Snapshot().Nodes() {
			if n.Status.State == swarm.NodeStateReady {
				ready++
			}
		}
		for _, m := range l.store.Members() {
			if !m.Learner {
				voters++
			}
		}
		return ready == len(w.hosts) && voters == w.managers
	}) {
		return fmt.Errorf("not all nodes join the cluster")
	}
	return nil
}

// waitUntil waits until a condition holds.
func (w *world) waitUntil(limit time.Duration, ok func() bool) bool {
	for end := time.Now().Add(limit); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		if ok() {
			return true
		}
	}
	return false
}

// leader returns the manager that leads and has a dispatcher, or nil.
func (w *world) leader() *managerProcess {
	var best *managerProcess
	var term uint64
	for _, g := range w.runningManagers() {
		if l := g.store.Leadership(); l.Leader && l.Term >= term && g.manager.Dispatcher() != nil {
			best, term = g, l.Term
		}
	}
	return best
}

// requireLeader returns the leader. It waits for one, because a change of leaders is normal. Without a leader it
// records a violation and returns nil.
func (w *world) requireLeader() (p *managerProcess) {
	if !w.waitUntil(30*time.Second, func() bool { p = w.leader(); return p != nil }) {
		w.violation("I5: no manager leads")
	}
	return p
}

// leaderSnapshot returns the leader's snapshot, or nil without a leader.
func (w *world) leaderSnapshot() *cluster.Snapshot {
	if p := w.leader(); p != nil {
		return p.store.Snapshot()
	}
	return nil
}

// cut cuts the path from one host to another (by 1), or removes the cut (by -1).
func (w *world) cut(from, to, by int) {
	w.cutChanges.Add(1)
	w.net.changeCut(from, to, by)
	w.syncCuts()
}

// syncCuts cuts the direct messages between stores like the paths between their hosts.
func (w *world) syncCuts() {
	if w.raftNetwork == nil {
		return
	}
	w.cutMu.Lock()
	defer w.cutMu.Unlock()
	for _, a := range w.hosts {
		for _, b := range w.hosts {
			if a != b {
				w.raftNetwork.Cut(a.raftID.Load(), b.raftID.Load(), w.net.isCut(a.i, b.i))
			}
		}
	}
}

// Results of a request without a response.
const (
	notSent  = 0
	noAnswer = -1
)

// api sends a request to the Engine API of a host, like a client on this machine.
func (w *world) api(ctx context.Context, h *host, method, path string, body any) (status int, answer []byte) {
	p := h.managerProcess()
	if p == nil || h.disk.powerOff.Load() {
		return notSent, nil
	}
	text := ""
	if body != nil {
		b, err := json.Marshal(body)
		if err != nil {
			panic(err)
		}
		text = string(b)
	}
	ctx, cancel := context.WithTimeout(ctx, 8*time.Second)
	defer cancel()
	defer context.AfterFunc(p.ctx, cancel)()
	req := httptest.NewRequestWithContext(ctx, method, path, strings.NewReader(text))
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	rec := httptest.NewRecorder()
	p.socket.ServeHTTP(rec, req)
	if rec.Code >= 500 && !strings.Contains(rec.Body.String(), "out of sequence") {
		w.trace("%s %s at %s: %d %s", method, path, h, rec.Code, strings.TrimSpace(rec.Body.String()))
		return noAnswer, nil
	}
	if p.ctx.Err() != nil && rec.Code != http.StatusOK && rec.Code != http.StatusCreated &&
		rec.Code != http.StatusNoContent {
		return noAnswer, nil
	}
	return rec.Code, rec.Body.Bytes()
}

// engine returns the engine that a host's agent uses.
func (w *world) engine(h *host) engineclient.Engine {
	if w.bugs.earlyStop {
		return &earlyStopEngine{checkedEngine: checkedEngine{h.engine, w}, stopping: map[string]bool{}}
	}
	return checkedEngine{h.engine, w}
}
