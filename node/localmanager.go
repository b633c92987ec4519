package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/health/notify"
	"github.com/miniswarm/miniswarm/internal/image/imagestore"
	"github.com/miniswarm/miniswarm/internal/stream/handshakequeue"
	"github.com/miniswarm/miniswarm/manager"
	"github.com/miniswarm/miniswarm/manager/identity"
	"github.com/miniswarm/miniswarm/node/internal/hostaddr"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
	"github.com/miniswarm/miniswarm/raftstore"
)

// announceInterval is how often a manager checks whether the raft group knows its address.
const announceInterval = time.Second

// localManager is what a machine runs beside its agent while it is a manager: the replica of the store, the manager
// and the cluster port. Package role starts and stops it. The agent, the data plane and containers are not affected.
type localManager struct {
	membership       *membership
	store            *raftstore.Store
	manager          *manager.Manager
	transport        raftstore.Transport // of store
	opened           time.Time
	reporter         *notify.Reporter
	problemCollector *problemCollector
	images           *imagestore.Store
}

// openManager opens the store and prepares the manager. first returns the first objects of a new cluster, nil if the
// cluster exists. peers are the members that the response to a join named.
func (m *membership) openManager(raftID uint64, first func() *cluster.Txn, peers []protocol.Member) (
	*localManager, error,
) {
	creds := m.node.credentials.Current()
	if creds == nil {
		return nil, identity.ErrNotJoined
	}
	key, older, err := m.node.keys.Keys()
	if err != nil {
		return nil, err
	}
	transport := raftstore.NewHTTPTransport(raftstore.HTTPTransportConfig{
		TLS: func(nodeID string) *tls.Config {
			return identity.ClientTLS(m.node.credentials, identity.Manager, nodeID, "http/1.1")
		},
		Logger: m.logger,
	})
	// Addresses from sessions may be newer than those in the log.
	for _, a := range m.savedManagers() {
		transport.Meet(protocol.Member{NodeID: a.NodeID, Addr: a.Addr})
	}
	store, err := raftstore.Open(raftstore.Config{
		Dir:       m.raftDir(),
		NodeID:    m.nodeID,
		ClusterID: creds.Identity.ClusterID,
		RaftID:    raftID,
		Addr:      m.state.AdvertiseAddr,
		Bootstrap: first != nil,
		Peers:     peers,
		Transport: transport,
		Key:       key,
		OlderKeys: older,
		Logger:    m.logger,
		Timings:   raftstore.Timings{Commit: m.node.metrics.Commit, Sync: m.node.metrics.Sync},
	})
	if err != nil {
		return nil, fmt.Errorf("cannot start this node's manager: %w", err)
	}
	images := openImages(m, store)
	mgr, err := manager.New(manager.Config{
		NodeID:      m.nodeID,
		Addr:        m.state.AdvertiseAddr,
		Store:       store,
		Credentials: m.node.credentials,
		Logger:      m.logger,
		Bootstrap:   first,
		EngineAPI:   m.node.api.Cluster(),
		Images:      images,
		Now:         m.node.cfg.Now,
		About:       m.node.pages,
		Passed:      m.node.metrics.Pass,
	})
	if err != nil {
		return nil, errors.Join(err, store.Close())
	}
	lm := &localManager{
		membership: m, store: store, manager: mgr, transport: transport, opened: time.Now(), images: images,
	}
	lm.problemCollector = newProblemCollector(lm)
	lm.reporter = newReporter(lm)
	return lm, nil
}

func (m *membership) raftDir() string { return filepath.Join(m.node.cfg.StateDir, statedir.RaftDir) }

// deleteReplica deletes this machine's replica once the raft group does not count on it any more.
func (m *membership) deleteReplica() error {
	if err := os.RemoveAll(m.raftDir()); err != nil {
		return fmt.Errorf("cannot delete this machine's old copy of the cluster's data: %w", err)
	}
	return nil
}

// Close closes a store that was never run. Otherwise it does nothing.
func (lm *localManager) Close() error {
	if lm == nil {
		return nil
	}
	return lm.store.Close()
}

// Run returns when ctx ends, with its cause, or when one of the parts fails. The store ends last, so that everything
// that was acknowledged is on disk.
func (lm *localManager) Run(ctx context.Context) error {
	n, addr := lm.membership.node, lm.membership.state.ListenAddr
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		return errors.Join(n.explainListen(ctx, addr, hostaddr.ListenError(err, n.listenSetting())), lm.store.Close())
	}
	storeCtx, stopStore := context.WithCancel(context.WithoutCancel(ctx))
	defer stopStore()
	storeDone := make(chan error, 1)
	go func() { storeDone <- lm.store.Run(storeCtx) }()
	parts, pctx := errgroup.WithContext(ctx)
	parts.Go(func() error { return lm.serve(pctx, listener) })
	parts.Go(func() error { return lm.manager.Run(pctx) })
	parts.Go(func() error { return lm.followUnlockKey(pctx) })
	parts.Go(func() error { lm.problemCollector.run(pctx); return nil })
	parts.Go(func() error { lm.reporter.Run(pctx); return nil })
	parts.Go(func() error { lm.images.Run(pctx); return nil })
	parts.Go(func() error { lm.announceAddress(pctx); return nil })
	parts.Go(func() error { lm.findConfiguredManagers(pctx); return nil })
	parts.Go(func() error {
		select {
		case err := <-storeDone:
			storeDone <- err
			return fmt.Errorf("this manager stopped storing the cluster's data: %w", err)
		case <-pctx.Done():
			return nil
		}
	})
	err = parts.Wait()
	stopStore()
	storeErr := <-storeDone
	if errors.Is(storeErr, raftstore.ErrOutdatedLog) && ctx.Err() == nil {
		return lm.membership.requestNewLog(storeErr)
	}
	if storeErr != nil && !errors.Is(storeErr, context.Canceled) &&
		!errors.Is(storeErr, raftstore.ErrRemoved) && !errors.Is(err, storeErr) {
		lm.membership.logger.Error("cluster data not closed cleanly", "err", storeErr,
			"todo", "look for disk errors with 'dmesg'; this manager may start again: it then checks its data")
	}
	if cause := context.Cause(ctx); cause != nil && (err == nil || errors.Is(err, context.Canceled)) {
		return cause
	}
	return err
}

// serve serves the cluster port.
func (lm *localManager) serve(ctx context.Context, l net.Listener) error {
	config := identity.ServerTLS(lm.membership.node.credentials, "http/1.1")
	server := &http.Server{
		Handler:           lm.manager.Handler(),
		TLSConfig:         handshakequeue.Wrap(config, runtime.GOMAXPROCS(0)),
		ReadHeaderTimeout: 10 * time.Second,
		IdleTimeout:       2 * time.Minute,
		ErrorLog:          slog.NewLogLogger(lm.membership.logger.Handler(), slog.LevelDebug),
		BaseContext:       func(net.Listener) context.Context { return ctx },

		// The handler limits strangers. These two cover the requests that net/http would handle without it.
		ReadTimeout:                  10 * time.Second,
		DisableGeneralOptionsHandler: true,
	}
	stop := context.AfterFunc(ctx, func() { _ = server.Close() })
	defer stop()
	if err := server.ServeTLS(l, "", ""); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("cannot accept other nodes' connections on %s: %w", lm.membership.state.ListenAddr, err)
	}
	return nil
}

// announceAddress tells the raft group this manager's address whenever the group knows another one, until ctx ends:
// the machine has come back with a new address. The store may lag behind what the group knows; repeating it is
// harmless.
func (lm *localManager) announceAddress(ctx context.Context) {
	m := lm.membership
	var failing pacing.Failure
	for {
		if former, ok := lm.addrInGroup(); ok && former != m.state.AdvertiseAddr {
			_, err := m.node.joinRaft(ctx, m.allManagerAddrs, m.joinRequest(false))
			switch {
			case ctx.Err() != nil:
				return
			case err != nil:
				if log, lasting := failing.Failed(time.Now(), ""); log {
					m.logger.Warn("cannot announce this manager's new address", "addr", m.state.AdvertiseAddr,
						"former", former, "since", lasting.Round(time.Second), "err", err,
						"todo", "if this persists, run 'miniswarm rejoin ADDRESS' "+
							"here with another manager's address")
				}
			default:
				failing.Recovered(time.Now())
				m.logger.Info("announced new manager address", "addr", m.state.AdvertiseAddr, "former", former)
			}
		}
		if !pacing.WaitForBeat(ctx, announceInterval) {
			return
		}
	}
}

// addrInGroup returns the address at which the raft group looks for this manager. ok is false if it is no member.
func (lm *localManager) addrInGroup() (addr string, ok bool) {
	for _, m := range lm.store.Members() {
		if m.NodeID == lm.membership.nodeID {
			return m.Addr, true
		}
	}
	return "", false
}

// findConfiguredManagers finds out which managers are at the addresses in Config.ManagerAddrs. It returns when each
// has responded or ctx ends.
func (lm *localManager) findConfiguredManagers(ctx context.Context) {
	left := lm.membership.configuredManagerAddrs()
	for len(left) > 0 {
		left = slices.DeleteFunc(left, func(a protocol.ManagerAddr) bool {
			id, err := lm.membership.managerAt(ctx, a.Addr)
			if err != nil {
				lm.membership.logger.Debug("configured manager does not answer", "addr", a.Addr, "err", err)
				return false
			}
			lm.transport.Meet(protocol.Member{NodeID: id, Addr: a.Addr})
			return true
		})
		if !pacing.WaitForBeat(ctx, announceInterval) {
			return
		}
	}
}

// managerAt returns the node id of the manager at an address.
func (m *membership) managerAt(ctx context.Context, addr string) (nodeID string, err error) {
	conn, err := m.dial(ctx, addr)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	tlsConn, ok := conn.(*tls.Conn)
	if !ok {
		return "", fmt.Errorf("the connection to %s does not use TLS; this is a bug in miniswarm", addr)
	}
	state := tlsConn.ConnectionState()
	id, err := m.node.credentials.ServerIdentity(&state)
	return id.NodeID, err
}
