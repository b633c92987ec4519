package proxyhost

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/https/proxy"
	"github.com/miniswarm/miniswarm/internal/https/requestlog"
)

// This file is the daemon's interface to the node's reverse proxy, a separate process that outlives the daemon. Methods
// record the desired routes and sites (certificates and rules), and the loop in Run applies them in rounds. A check is
// the leader's request for the proxy's status. Counts are request metrics.

const (
	// roundLimit is how long a caller waits for a round, which a proxy that hangs would delay.
	roundLimit = 500 * time.Millisecond
	// leaderFirst is the time after the start in which only a leader's certificates are used. They may be newer than
	// the stored ones.
	leaderFirst = 5 * time.Second
)

// Config has the settings of a [Host].
type Config struct {
	// Dir has the control sockets. It exists only while there are domains, and should not outlive a boot.
	Dir string
	// LogDir has the HTTP access logs.
	LogDir string
	// StoredSites returns the certificates that a manager has in its store, or nil. They are used if no leader sends
	// any. It may be nil.
	StoredSites func() *protocol.Sites
	Logger      *slog.Logger
	// Simulation is zero in a daemon.
	Simulation Simulation

	// Tests set these.
	plain, secure []netip.AddrPort
	binary        string
	tick          time.Duration // see timeoutTicks
	leaderFirst   time.Duration
}

// Status is the state of a node's proxy.
type Status struct {
	// Wanted is set if there are domains.
	Wanted bool
	// PID is that of the proxy that accepts connections, 0 if none does.
	PID int
	// Predecessors is the number of earlier proxies that still have connections.
	Predecessors int
	// Restarts counts the proxies that have died since the daemon started.
	Restarts uint64
	// Err says what does not work. PortTaken is set if that is a port which is not free.
	Err       error
	PortTaken bool
}

// Host runs the proxy of one node while there are domains. Its methods may be called from any goroutine. All but
// ExpectTable, TakeCounts, ServeLog, ServeProbe and Remove return at once.
type Host struct {
	cfg  Config
	wake pacing.Signal

	logs         *requestlog.Files
	rulesChanged pacing.Signal
	collecting   sync.Mutex // keeps the batches in order, and guards logErr
	logErr       error

	mu          sync.Mutex // guards all fields below
	next        round
	hasServices bool
	unreachable map[string]bool
	status      Status
	counts      map[countKey]proxy.Counts // not taken yet
	batches     []requestlog.Batch        // not written yet
	onBusy      func(tasks []string)
	toldBusy    []string // to onBusy
}

// round is the work of one iteration of Run: the table to send to the proxy processes, and what to collect from them.
type round struct {
	table    table
	services []protocol.MeshService
	count    bool // take the counts
	takeLogs bool
	expected bool                       // see ExpectTable
	check    uint64                     // see protocol.Sites
	respond  func(protocol.ProxyStatus) // of the check
	done     []func()                   // called at the end, in this order
}

// New returns a Host. It does nothing before Run.
func New(cfg Config) *Host {
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	cfg.binary, cfg.tick = cmp.Or(cfg.binary, binaryID()), cmp.Or(cfg.tick, time.Second)
	cfg.leaderFirst = cmp.Or(cfg.leaderFirst, leaderFirst)
	if cfg.plain == nil {
		cfg.plain, cfg.secure = everywhere(80), everywhere(443)
	}
	return &Host{
		cfg: cfg, wake: pacing.NewSignal(), counts: map[countKey]proxy.Counts{},
		logs: requestlog.NewFiles(cfg.LogDir), rulesChanged: pacing.NewSignal(),
	}
}

// Run supervises the proxy until ctx ends. The proxy goes on after that. memory returns the node's memory in bytes, or
// 0 while that is unknown.
func (h *Host) Run(ctx context.Context, memory func() int64) error {
	if h.cfg.Simulation.Apply != nil {
		return h.runSimulation(ctx)
	}
	s := &supervisor{cfg: h.cfg, changed: h.wake, memory: memory, pauses: retry.Pauses{Min: minPause, Max: maxPause}}
	defer s.readers.Wait()
	defer s.sockets.close()
	if running := s.adopt(ctx); running != nil {
		h.change(func() { h.next.table.assume(*running) })
	}
	s.readers.Go(func() { h.keepLogs(ctx) })
	var useStored <-chan time.Time
	for {
		r := h.takeRound()
		taken := s.converge(ctx, &r)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		h.notifyBusy(s.busy())
		h.finish(&r, s.status(r.table), taken)
		if useStored == nil && r.table.certificates == 0 && !r.table.empty() && h.cfg.StoredSites != nil {
			useStored = time.After(h.cfg.leaderFirst)
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-useStored:
			useStored = nil
			h.assumeStored()
		case <-h.wake:
		case <-s.retryIn(r.table):
		}
	}
}

func (h *Host) takeRound() round {
	h.mu.Lock()
	defer h.mu.Unlock()
	r := h.next
	h.next.count, h.next.takeLogs, h.next.check, h.next.done = false, false, 0, nil
	return r
}

func (h *Host) assumeStored() {
	if stored := h.cfg.StoredSites(); stored != nil && len(stored.Put) > 0 {
		h.change(func() {
			if h.next.table.certificates == 0 {
				h.next.table.updateCertificates(stored)
				h.rulesChanged.Send()
			}
		})
	}
}

// OnBusy replaces the function that is called when the draining tasks with open requests change. It assumes that there
// were none so far. A call precedes the done of the [Host.SetServices] that drains a task.
func (h *Host) OnBusy(tell func(tasks []string)) {
	h.change(func() { h.onBusy, h.toldBusy = tell, nil })
}

func (h *Host) notifyBusy(tasks []string) {
	h.mu.Lock()
	tell, told := h.onBusy, h.toldBusy
	h.toldBusy = tasks
	h.mu.Unlock()
	if tell != nil && !slices.Equal(tasks, told) {
		tell(tasks)
	}
}

// finish records the result of a round, and tells those who wait for it.
func (h *Host) finish(r *round, st Status, taken reply) {
	h.mu.Lock()
	h.status, h.batches = st, append(h.batches, taken.Logs...)
	if r.count {
		addCounts(h.counts, taken.Counts)
	}
	h.mu.Unlock()
	if r.check != 0 {
		respond, err := protocol.ProxyStatus{Check: r.check}, st.Err
		if !st.Wanted {
			err = testPorts(slices.Concat(h.cfg.plain, h.cfg.secure), publishedPorts(r.services))
		}
		if err != nil {
			respond.Err = err.Error()
			_, respond.PortTaken = errors.AsType[*portTakenError](err)
		}
		r.respond(respond)
	}
	for _, done := range r.done {
		done()
	}
}

type countKey struct{ serviceID, taskID string }

// addCounts adds one response of each proxy to sums. Open is not a sum over time.
func addCounts(sums map[countKey]proxy.Counts, counts []proxy.Counts) {
	for id, sum := range sums {
		sum.Open = 0
		sums[id] = sum
	}
	for _, c := range counts {
		key := countKey{c.ServiceID, c.TaskID}
		sums[key] = c.Plus(sums[key])
	}
}

func (h *Host) change(f func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f()
	h.wake.Send()
}

// changeAndWait returns when Run has acted on the change, or after roundLimit.
func (h *Host) changeAndWait(f func()) {
	done := make(chan struct{})
	h.change(func() {
		f()
		h.next.done = append(h.next.done, func() { close(done) })
	})
	select {
	case <-done:
	case <-time.After(roundLimit):
	}
}

// ExpectTable opens the ports ahead of a leader's table, so that clients wait for the proxy and are not refused. cancel
// closes them again if the table has not come.
func (h *Host) ExpectTable() (cancel func()) {
	h.changeAndWait(func() { h.next.expected = true })
	return func() { h.change(func() { h.next.expected = false }) }
}

// SetServices replaces the routes. done is called when no proxy has older ones: also if none can run.
func (h *Host) SetServices(services []protocol.MeshService, done func()) {
	h.change(func() {
		h.next.services, h.hasServices, h.next.done = services, true, append(h.next.done, done)
		h.next.table.setRoutes(routesOf(services, h.unreachable))
	})
}

// SetDownAfter sets [proxy.Table.DownAfter]. Call it before SetServices.
func (h *Host) SetDownAfter(d time.Duration) {
	h.change(func() {
		if t := &h.next.table; t.DownAfter != d {
			if t.DownAfter = d; t.routes > 0 {
				t.routes++
			}
		}
	})
}

// SetUnreachable replaces the ids of the nodes that are taken for dead.
func (h *Host) SetUnreachable(nodeIDs map[string]bool) {
	h.change(func() {
		if h.unreachable = nodeIDs; h.hasServices {
			h.next.table.setRoutes(routesOf(h.next.services, nodeIDs))
		}
	})
}

// UpdateSites applies a leader's message. respond is called if the message has a check, unless a later one replaces it.
func (h *Host) UpdateSites(update *protocol.Sites, respond func(protocol.ProxyStatus)) {
	h.change(func() {
		h.next.table.updateCertificates(update)
		h.rulesChanged.Send()
		if update.Check != 0 {
			h.next.check, h.next.respond = update.Check, respond
		}
	})
}

// TakeCounts returns the requests that this node's proxies have sent since the last call, with one entry for each task.
// What a slow proxy has counted comes with the next call. h may be nil.
func (h *Host) TakeCounts() []proxy.Counts {
	if h == nil || h.Status().PID == 0 {
		return nil
	}
	h.changeAndWait(func() { h.next.count = true })
	h.mu.Lock()
	defer h.mu.Unlock()
	defer clear(h.counts)
	return slices.Collect(maps.Values(h.counts))
}

// Status returns the state after the last change.
func (h *Host) Status() Status {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.status
}

// Remove ends all proxies at once, and removes their directory and their logs. Run must have ended.
func (h *Host) Remove(ctx context.Context) error {
	for _, p := range find(h.cfg.Dir) {
		_ = p.Kill() // it may have ended already
		// The connection ends when the kernel closes the files of the process.
		release := context.AfterFunc(ctx, func() { p.conn.Close() })
		_, _ = io.Copy(io.Discard, p.conn)
		release()
		p.forget()
	}
	if err := errors.Join(os.RemoveAll(h.cfg.Dir), os.RemoveAll(h.cfg.LogDir)); err != nil {
		return fmt.Errorf("remove the proxy's directory: %w", err)
	}
	return nil
}
