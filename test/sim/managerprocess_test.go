package sim

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/stream/handshakequeue"
	"github.com/miniswarm/miniswarm/manager"
	"github.com/miniswarm/miniswarm/manager/engineapi"
	"github.com/miniswarm/miniswarm/manager/identity"
	"github.com/miniswarm/miniswarm/raftstore"
)

// managerProcess is the part of a daemon that runs while its node is a manager. The role supervisor starts and stops it
// when the role in the certificate changes.
type managerProcess struct {
	p       *process
	h       *host
	ctx     context.Context // ends when the manager stops
	end     context.CancelCauseFunc
	store   *raftstore.Store
	raftID  uint64
	manager *manager.Manager
	api     *engineapi.Server
	socket  http.Handler    // of api; it is expensive to build
	pool    *http.Transport // to other managers
	done    chan struct{}
}

// managerProcess returns the host's manager, or nil if the host has none.
func (h *host) managerProcess() *managerProcess {
	if p := h.process(); p != nil {
		return p.roles.Parts()
	}
	return nil
}

// learnManagers stores the managers that the leader sent in a session.
func (h *host) learnManagers(all []protocol.ManagerAddr) {
	if len(all) == 0 {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.managers = slices.Clone(all)
}

func (h *host) knownManagers() []protocol.ManagerAddr {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.managers)
}

// otherManagers returns the managers on other hosts.
func (h *host) otherManagers() []protocol.ManagerAddr {
	all := h.knownManagers()
	if g := h.managerProcess(); g != nil {
		if now := g.manager.Managers(); len(now) > 0 {
			all = now
		}
	}
	return slices.DeleteFunc(all, func(a protocol.ManagerAddr) bool { return a.NodeID == h.id() })
}

// forgetManager removes the raft id and the replica from the disk.
func (h *host) forgetManager() {
	h.raftID.Store(0)
	h.removeReplica()
}

func (h *host) removeReplica() {
	if err := os.RemoveAll(h.disk.dir); err != nil {
		h.w.violation("%s: %v", h, err)
	}
}

// open opens the host's store. peers are the members from the response to a join request.
func (p *process) open(peers []protocol.Member) (*managerProcess, error) {
	h := p.h
	log := h.w.logger.With("host", h.String())
	g := &managerProcess{p: p, h: h, done: make(chan struct{})}
	g.ctx, g.end = context.WithCancelCause(p.ctx)
	g.pool = &http.Transport{DialContext: h.dial, TLSClientConfig: identity.ClientTLS(h.creds, identity.Manager, "",
		"http/1.1"), TLSHandshakeTimeout: 5 * time.Second}
	cfg := raftstore.Config{Dir: h.disk.dir, NodeID: h.id(), ClusterID: clusterID, RaftID: h.raftID.Load(),
		Addr: address(h.i), Bootstrap: h.i == 0 && !h.w.created.Load(), Peers: peers,
		Key: make([]byte, raftstore.KeySize), Logger: log, Now: h.now, SnapshotEvery: snapshotEvery, KeepEntries: keepEntries,
		Hooks: raftstore.Hooks{At: func(at raftstore.Point) error { return g.at(at) }, Crashed: h.disk.keepAfterCrash}}
	if h.w.raftNetwork != nil {
		cfg.Transport = h.w.raftNetwork.Transport()
	} else {
		cfg.Transport = raftstore.NewHTTPTransport(raftstore.HTTPTransportConfig{Dial: h.dial, Logger: log,
			TLS: func(nodeID string) *tls.Config {
				return identity.ClientTLS(h.creds, identity.Manager, nodeID, "http/1.1")
			}})
	}
	if how := h.w.bugs.forged; how != "" {
		cfg.Transport = &forgingTransport{Transport: cfg.Transport, forged: how}
	}
	var err error
	if g.store, err = raftstore.Open(cfg); err != nil {
		return nil, err
	}
	h.w.mu.Lock()
	h.w.stores = append(h.w.stores, g.store)
	h.w.mu.Unlock()
	g.raftID = g.store.Status().RaftID
	h.raftID.Store(g.raftID)
	if g.api, err = engineapi.NewServer(engineapi.Config{Local: localAPI{p: g}, Engine: "unix:///nowhere", Logger: log,
		Version: "sim", Elections: g.store}); err != nil {
		return nil, err
	}
	g.socket = g.api.Socket()
	mc := manager.Config{NodeID: h.id(), Addr: address(h.i), Store: g.store, Credentials: h.creds, Logger: log,
		EngineAPI: g.api.Cluster(), Now: h.now}
	if cfg.Bootstrap {
		mc.Bootstrap = h.w.initialObjects
	}
	g.manager, err = manager.New(mc)
	return g, err
}

// at applies the faults of the machine at a point of its store.
func (g *managerProcess) at(p raftstore.Point) error {
	h := g.h
	for h.frozen.Load() > 0 && h.enabled.Load() {
		time.Sleep(10 * time.Millisecond)
	}
	if p == raftstore.Apply {
		h.w.invariants.checkMemberChange(g)
	}
	return h.disk.hook(p)
}

// Close closes a store that never ran.
func (g *managerProcess) Close() error {
	g.end(nil)
	return g.store.Close()
}

// Run works until ctx ends, and returns its cause, or until the store fails. A killed daemon's store ends at once;
// otherwise the store ends last.
func (g *managerProcess) Run(ctx context.Context) error {
	h := g.h
	h.w.trace("%s: the manager runs as member %x", h, g.raftID)
	h.w.invariants.checkWatch(g)
	defer context.AfterFunc(ctx, func() { g.end(context.Cause(ctx)) })()
	err := g.run(g.ctx)
	h.w.trace("%s: the manager ended: %v", h, err)
	return err
}

func (g *managerProcess) run(ctx context.Context) error {
	defer close(g.done)
	h := g.h
	defer g.end(nil)
	storeCtx, stopStore := context.WithCancelCause(context.WithoutCancel(ctx))
	defer stopStore(nil)
	stored := make(chan error, 1)
	go func() { stored <- g.store.Run(storeCtx) }()
	listener := h.w.net.listen(h.i)
	config := handshakequeue.Wrap(identity.ServerTLS(h.creds, "http/1.1"), 2)
	server := &http.Server{Handler: g.manager.Handler(), TLSConfig: config,
		ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute,
		ErrorLog:    slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug),
		BaseContext: func(net.Listener) context.Context { return ctx }}
	var parts sync.WaitGroup
	parts.Go(func() { _ = server.ServeTLS(listener, "", "") })
	parts.Go(func() { _ = g.manager.Run(ctx) })
	var err error
	select {
	case err = <-stored:
		stored <- err
		err = fmt.Errorf("the store ended: %w", err)
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	if errors.Is(err, raftstore.ErrCrash) {
		h.w.net.closeHost(h.i, !h.disk.powerOff.Load())
		stopStore(raftstore.ErrCrash)
	}
	g.end(nil)
	_ = server.Close()
	parts.Wait()
	stopStore(nil)
	<-stored
	g.pool.CloseIdleConnections()
	return err
}
