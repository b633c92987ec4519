package dispatcher

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// fakeStore is a store without replication. It applies transactions at once.
type fakeStore struct {
	mu     sync.Mutex
	state  *cluster.State
	events chan []cluster.Event
	// deposed makes Read fail, as on a leader that has lost its majority.
	deposed bool
	// stall delays every proposal until it is closed; nil means no delay.
	stall chan struct{}
	// busy does the same to snapshots.
	busy chan struct{}
	// maxChanges makes larger transactions fail; 0 means no limit.
	maxChanges int
	// conflicts is how many of the next proposals are refused.
	conflicts int
}

func (s *fakeStore) Snapshot() *cluster.Snapshot {
	var busy chan struct{}
	if s.set(func() { busy = s.busy }); busy != nil {
		<-busy
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state.Snapshot()
}

func (s *fakeStore) Read(context.Context) (*cluster.Snapshot, error) {
	if s.deposed {
		return nil, errors.New("no majority")
	}
	return s.Snapshot(), nil
}

// set runs f, which changes fields of the store, with the lock held.
func (s *fakeStore) set(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *fakeStore) Propose(ctx context.Context, txn *cluster.Txn) (uint64, error) {
	s.mu.Lock()
	stall := s.stall
	s.mu.Unlock()
	if stall != nil {
		select {
		case <-stall:
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.maxChanges > 0 && len(txn.Changes) > s.maxChanges {
		return 0, errors.New("too large")
	}
	if s.conflicts > 0 {
		s.conflicts--
		return 0, cluster.ErrOutOfSequence
	}
	index := s.state.Index() + 1
	ev, err := s.state.Apply(txn, index)
	if err == nil && len(ev) > 0 {
		s.events <- ev
	}
	return index, err
}

// world is a dispatcher with a fake store, two nodes, and one service that publishes a port.
type world struct {
	epoch    uint64 // the epoch in the hello of nodes
	t        *testing.T
	store    *fakeStore
	d        *Dispatcher
	managers []protocol.ManagerAddr // guarded by the store's lock
	// keptAliveUntil is when the keepalives of n1 end.
	keptAliveUntil atomic.Pointer[time.Time]
}

const (
	webService = "web-service"
	ingressID  = "ingress-network"
)

// inWorld runs f with a running dispatcher, in virtual time.
func inWorld(t *testing.T, f func(w *world)) {
	inWorldAfter(t, func() Former { return Former{} }, f)
}

// inWorldAfter is inWorld with a former leader.
func inWorldAfter(t *testing.T, former func() Former, f func(w *world)) {
	synctest.Test(t, func(t *testing.T) {
		store := &fakeStore{state: cluster.NewState(), events: make(chan []cluster.Event, 1024)}
		w := &world{t: t, store: store}
		svc := &cluster.Service{}
		svc.ID, svc.Spec.Name = webService, "web"
		svc.Endpoint.Ports = []swarm.PortConfig{{
			Protocol:      swarm.PortConfigProtocolTCP,
			TargetPort:    8000,
			PublishedPort: 80,
			PublishMode:   swarm.PortConfigPublishModeIngress,
		}}
		w.commit(cluster.CreateOf(node("n1")), cluster.CreateOf(node("n2")), cluster.CreateOf(svc))
		<-store.events
		w.d = New(Config{
			Store:     store,
			Logger:    slog.New(slog.DiscardHandler),
			IDs:       cluster.SeededIDs(1),
			Managers:  w.listManagers,
			Former:    former(),
			NodeID:    "leader",
			Keepalive: w.lastKeepalive,
		})
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- w.d.Run(ctx, store.Snapshot(), store.events) }()
		synctest.Wait()
		f(w)
		cancel()
		<-done
	})
}

func node(id string) *cluster.Node {
	n := &cluster.Node{DataAddr: "192.0.2.1"}
	n.ID, n.Status.State = id, swarm.NodeStateUnknown
	return n
}

func (w *world) commit(changes ...cluster.Change) {
	w.t.Helper()
	if _, err := w.store.Propose(w.t.Context(), &cluster.Txn{Time: time.Now(), Changes: changes}); err != nil {
		w.t.Fatal(err)
	}
}

// assign creates a task of the web service that is assigned to a node and has an ingress address.
func (w *world) assign(id, nodeID string, slot int) {
	t := &cluster.Task{}
	t.ID, t.ServiceID, t.Slot, t.NodeID, t.DesiredState = id, webService, slot, nodeID, swarm.TaskStateRunning
	t.Status.State = swarm.TaskStateAssigned
	net := swarm.Network{ID: ingressID}
	net.Spec.Ingress = true
	addr := fmt.Sprintf("10.0.0.%d/24", 10+slot)
	t.NetworksAttachments = []swarm.NetworkAttachment{{Network: net, Addresses: []string{addr}}}
	w.commit(cluster.CreateOf(t))
}

func (w *world) listManagers() []protocol.ManagerAddr {
	w.store.mu.Lock()
	defer w.store.mu.Unlock()
	return w.managers
}

func (w *world) task(id string) *cluster.Task { return w.store.Snapshot().Task(id) }

// fakeAgent is the agent's end of a session.
type fakeAgent struct {
	w     *world
	conn  net.Conn
	out   chan protocol.FromAgent
	stop  context.CancelFunc
	ended chan struct{}

	mu    sync.Mutex
	tasks map[string]swarm.TaskState
	mesh  map[string]protocol.MeshService
	seq   uint64
	acks  bool // acknowledge meshes at once
	left  string

	table        *protocol.Mesh
	updates      []*protocol.Mesh
	drained      []string
	responses    int // to heartbeats
	refused      string
	period       time.Duration
	downAfter    time.Duration
	managers     []protocol.ManagerAddr
	peers        map[string]protocol.Peer
	drivers      map[string]string // log drivers by task
	payloads     map[string]string // what secrets and configs hold, by id
	streams      []string          // ids of the streams that were asked for
	trust        []protocol.Trust  // the trusted roots that were sent
	certificates []*protocol.Sites
	logKeeping   []protocol.LogKeeping
	readiness    map[string]protocol.Readiness // by task
	ahead        time.Duration                 // of the node's clock before the leader's
}

// pipeWriter is a ResponseWriter whose connection is one end of a pipe.
type pipeWriter struct {
	*httptest.ResponseRecorder
	conn net.Conn
}

func (p pipeWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	return p.conn, bufio.NewReadWriter(bufio.NewReader(p.conn), bufio.NewWriter(p.conn)), nil
}

// connect opens a session for the node. Its agent sends a heartbeat every 250 ms until it is stopped.
func (w *world) connect(nodeID string) *fakeAgent { return w.connectAs(nodeID, "") }

// connectAs opens a session for one instance of the node's daemon.
func (w *world) connectAs(nodeID, instance string) *fakeAgent {
	hello := protocol.Hello{DataPlane: true, BackendChanges: true, Instance: instance, Epoch: w.epoch}
	return w.connectWithHello(nodeID, hello)
}

// connectWithHello opens a session with this hello.
func (w *world) connectWithHello(nodeID string, hello protocol.Hello) *fakeAgent {
	return w.connectWith(nodeID, protocol.FromAgent{Hello: &hello})
}

// connectWith opens the connection of a session, and sends its first message.
func (w *world) connectWith(nodeID string, first protocol.FromAgent) *fakeAgent {
	server, client := net.Pipe()
	a := &fakeAgent{
		w:         w,
		conn:      client,
		out:       make(chan protocol.FromAgent, 1024),
		ended:     make(chan struct{}),
		tasks:     map[string]swarm.TaskState{},
		mesh:      map[string]protocol.MeshService{},
		acks:      true,
		peers:     map[string]protocol.Peer{},
		drivers:   map[string]string{},
		payloads:  map[string]string{},
		readiness: map[string]protocol.Readiness{},
	}
	ctx, cancel := context.WithCancel(w.t.Context())
	a.stop = cancel
	req := httptest.NewRequest(http.MethodGet, protocol.PathSession, nil)
	go func() {
		defer close(a.ended)
		w.d.ServeSession(pipeWriter{httptest.NewRecorder(), server}, req, nodeID, "192.0.2.9")
	}()
	in := bufio.NewReader(client)
	if _, err := http.ReadResponse(in, req); err != nil {
		w.t.Fatal(err)
	}
	go a.read(in)
	go a.write()
	a.send(first)
	go func() {
		tick := time.NewTicker(250 * time.Millisecond)
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
				a.mu.Lock()
				now := time.Now().Add(a.ahead)
				a.mu.Unlock()
				a.send(protocol.FromAgent{Heartbeat: &protocol.Heartbeat{Clock: now}})
			}
		}
	}()
	synctest.Wait()
	return a
}

func (a *fakeAgent) send(m protocol.FromAgent) { a.out <- m }

// write sends the queued messages until the session ends.
func (a *fakeAgent) write() {
	enc := json.NewEncoder(a.conn)
	for {
		select {
		case <-a.ended:
			return
		case m := <-a.out:
			_ = enc.Encode(m) // the end of the session is noticed by ended
		}
	}
}

func (a *fakeAgent) read(in *bufio.Reader) {
	dec := json.NewDecoder(in)
	for {
		var m protocol.ToAgent
		if dec.Decode(&m) != nil {
			return
		}
		a.mu.Lock()
		switch {
		case m.Welcome != nil:
			a.period, a.managers = m.Welcome.HeartbeatPeriod, m.Welcome.Managers
			a.downAfter = m.Welcome.DownAfter
		case m.Heartbeat != nil:
			a.responses++
		case m.Trust != nil:
			a.trust = append(a.trust, *m.Trust)
		case m.Sites != nil:
			a.certificates = append(a.certificates, m.Sites)
		case m.LogKeeping != nil:
			a.logKeeping = append(a.logKeeping, *m.LogKeeping)
		case m.Refused != nil:
			a.refused = m.Refused.Reason
		case m.Stream != nil:
			a.streams = append(a.streams, m.Stream.ID)
		case m.Managers != nil:
			a.managers = m.Managers
		case m.Assignments != nil:
			a.drained = append(a.drained, m.Assignments.Drained...)
			maps.Copy(a.readiness, m.Assignments.Readiness)
			if m.Assignments.Complete {
				clear(a.tasks)
				clear(a.payloads)
			}
			for _, s := range m.Assignments.Secrets {
				a.payloads[s.ID] = string(s.Spec.Data)
			}
			for _, c := range m.Assignments.Configs {
				a.payloads[c.ID] = string(c.Spec.Data)
			}
			for _, id := range slices.Concat(m.Assignments.RemoveSecrets, m.Assignments.RemoveConfigs) {
				delete(a.payloads, id)
			}
			for _, t := range m.Assignments.Tasks {
				a.tasks[t.ID] = t.DesiredState
				if t.Spec.LogDriver != nil {
					a.drivers[t.ID] = t.Spec.LogDriver.Name
				}
			}
			for _, id := range m.Assignments.RemoveTasks {
				delete(a.tasks, id)
			}
		case m.Mesh != nil:
			a.table, a.updates = a.table.Apply(m.Mesh), append(a.updates, m.Mesh)
			clear(a.mesh)
			for _, s := range a.table.Services {
				a.mesh[s.ServiceID] = s
			}
			clear(a.peers)
			for _, p := range a.table.Peers {
				a.peers[p.NodeID] = p
			}
			a.seq = m.Mesh.Seq
			if a.acks && !m.Mesh.NoAck {
				a.send(protocol.FromAgent{MeshAck: &protocol.MeshAck{Seq: m.Mesh.Seq}})
			}
		case m.Leave != nil:
			a.left = m.Leave.Reason
		}
		a.mu.Unlock()
	}
}

// report reports the state of a task.
func (a *fakeAgent) report(id string, state swarm.TaskState) {
	status := protocol.TaskStatus{ID: id, Status: swarm.TaskStatus{State: state}}
	a.send(protocol.FromAgent{Status: &protocol.Status{Seq: 1, Tasks: []protocol.TaskStatus{status}}})
	synctest.Wait()
}

func (a *fakeAgent) desired(id string) swarm.TaskState {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.tasks[id]
}

// routes returns "task" or "task(draining)" for each replica of the web service.
func (a *fakeAgent) routes() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	out := ""
	for _, b := range a.mesh[webService].Backends {
		out += b.TaskID
		if b.Draining {
			out += "(draining)"
		}
		out += " "
	}
	return out
}

// close breaks the connection, as a crash of the daemon does.
func (a *fakeAgent) close() {
	a.stop()
	a.conn.Close()
	<-a.ended
}

func (a *fakeAgent) locked(f func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	f()
}

func (w *world) commitCluster(edit func(*cluster.Cluster)) {
	w.t.Helper()
	next, change := &cluster.Cluster{}, cluster.CreateOf
	if c := w.store.Snapshot().Cluster(); c != nil {
		*next, change = *c, cluster.UpdateOf
	}
	next.ID, next.Spec.Name = "the-cluster", cluster.ClusterName
	edit(next)
	w.commit(change(next))
	synctest.Wait()
}

const backID, backService = "back-network", "back-service"

// back creates a service with this endpoint mode, without published ports, on a network of its own.
func (w *world) back(mode swarm.ResolutionMode) {
	n := &cluster.Network{VNI: 4097}
	n.ID, n.Spec.Name = backID, "back"
	svc := &cluster.Service{}
	svc.ID, svc.Spec.Name = backService, "db"
	// The service names its network by name instead of id.
	svc.Spec.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{{Target: "back", Aliases: []string{"data"}}}
	svc.Endpoint.Spec.Mode = mode
	if mode == swarm.ResolutionModeVIP {
		svc.Endpoint.VirtualIPs = []swarm.EndpointVirtualIP{{NetworkID: backID, Addr: "10.0.1.2/24"}}
	}
	w.commit(cluster.CreateOf(n), cluster.CreateOf(svc))
}

func (w *world) assignBack(id, nodeID, addr string) {
	t := &cluster.Task{}
	t.ID, t.ServiceID, t.Slot, t.NodeID, t.DesiredState = id, backService, 1, nodeID, swarm.TaskStateRunning
	t.ServiceAnnotations.Name = "db"
	t.Status.State = swarm.TaskStateAssigned
	t.Spec.ContainerSpec = &swarm.ContainerSpec{Hostname: "dbhost"}
	net := swarm.Network{ID: backID}
	t.NetworksAttachments = []swarm.NetworkAttachment{{Network: net, Addresses: []string{addr + "/24"}}}
	w.commit(cluster.CreateOf(t))
}

// backEndpoints returns the networks and replicas of the back service, as the agent was sent them.
func (a *fakeAgent) backEndpoints() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	s, ok := a.mesh[backService]
	if !ok {
		return "nothing"
	}
	var out []string
	for _, n := range s.Networks {
		out = append(out, fmt.Sprintf("%s vip=%s as %s", n.NetworkID, n.VIP, n.Aliases))
	}
	for _, b := range s.Backends {
		line := fmt.Sprintf("%s %s %s", b.TaskID, b.Networks, b.Names)
		if b.Draining {
			line += " draining"
		}
		out = append(out, line)
	}
	return strings.Join(out, "; ")
}
