package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/api/types/system"

	"github.com/miniswarm/miniswarm/agent"
	"github.com/miniswarm/miniswarm/agent/docker"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/ingress"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/https/proxyhost"
	"github.com/miniswarm/miniswarm/internal/metrics/meter"
	"github.com/miniswarm/miniswarm/internal/network/sockdiag"
	"github.com/miniswarm/miniswarm/internal/stream/handshakequeue"
	"github.com/miniswarm/miniswarm/manager/dispatcher"
	"github.com/miniswarm/miniswarm/manager/identity"
	"github.com/miniswarm/miniswarm/node/doctor"
	"github.com/miniswarm/miniswarm/node/internal/datakeys"
	"github.com/miniswarm/miniswarm/node/internal/hostaddr"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
)

// This file wires up the agent of a membership, which is everything that runs while the machine is in a cluster. It
// connects the agent to Docker Engine, the data plane (routing mesh, DNS server and reverse proxy) and the managers.

// prepareAgent opens the engine and the data plane, and creates the agent.
func (m *membership) prepareAgent() error {
	dir := filepath.Join(m.node.cfg.StateDir, statedir.AgentDir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("cannot create the agent's directory: %w", err)
	}
	engine, err := engineclient.Open(m.node.cfg.Engine)
	if err != nil {
		return fmt.Errorf("cannot use the Docker Engine: %w; "+
			"check the daemon's --engine (MINISWARM_ENGINE in /etc/default/miniswarm)", err)
	}
	m.engine = engine
	timed := m.node.metrics.Engine(engine)
	networks := docker.NewNetworks(timed, m.nodeID)
	hostname, _ := os.Hostname()
	cfg := agent.Config{
		NodeID:     m.nodeID,
		StateDir:   dir,
		Engine:     timed,
		VolumeList: engine,
		Ping:       engine.Ping,
		Processes:  docker.LocalProcesses(dir),
		Networks:   networks,
		Files:      docker.NewFiles(filepath.Join(m.node.cfg.RunDir, m.nodeID), docker.MountMemory),
		Socket:     m.node.holders.Socket,
		Hostname:   hostname,
		Version:    m.node.cfg.Version,
		Instance:   m.node.instance,
		DataAddr:   m.state.DataAddr,
		Epoch:      m.state.Epoch,
		Managers:   m.initialManagerAddrs(),
		Offline:    os.Getenv("DOCKER_SERVICE_PREFER_OFFLINE_IMAGE") == "1",
		About:      m.node.pages,
		Logger:     m.logger,
		Dial:       m.dial,
		TLSInfo:    m.tlsInfo,
		OnManagers: m.saveManagers,
		OnEpoch:    m.saveEpoch,
		OnNode:     m.onNode,
		OnTrust:    m.onTrust,
		OnRefused:  m.onRefused,
		OnAlone:    m.onNoSession,

		LocalStream: m.localStream,
	}
	measureUsage(&cfg)
	cfg.EngineStarted, cfg.InspectExec = engine.Started, engine.InspectExec
	cfg.VolumeCopies, cfg.ImageStore = engine, engineclient.NewImageStore(engine, doctor.EngineDirs)
	cfg.DiscardPartialPulls = engine.DiscardPartialPulls
	if m.node.cfg.DataPlane {
		if err := m.openDataPlane(&cfg, networks); err != nil {
			return errors.Join(err, engine.Close())
		}
	}
	if m.agent, err = agent.New(cfg); err != nil {
		return errors.Join(err, m.close())
	}
	return nil
}

// openDataPlane opens the routing mesh. If another daemon on this machine has it, this one runs without.
func (m *membership) openDataPlane(cfg *agent.Config, networks *docker.Networks) error {
	proxy := proxyhost.New(proxyhost.Config{
		Dir: filepath.Join(m.node.cfg.RunDir, "proxy"), StoredSites: m.storedCertificates, Logger: m.logger,
		LogDir: filepath.Join(cfg.StateDir, "domain-logs"),
	})
	mesh, err := ingress.New(
		ingress.Config{Logger: m.logger, StateDir: cfg.StateDir, RunDir: m.node.cfg.RunDir, Engine: networks})
	if errors.Is(err, ingress.ErrTaken) {
		m.logger.Warn("daemon runs without routing mesh", "err", err,
			"todo", "nothing if that is intended; otherwise stop the other daemon and restart this one")
		return m.names.Close()
	}
	if errors.Is(err, os.ErrPermission) && !strings.Contains(err.Error(), "as root") { // some causes say so themselves
		return fmt.Errorf("cannot set up the routing mesh: %w; the daemon must run as root to change this machine's "+
			"networking, and if it runs in a container, that must be privileged", err)
	}
	if err != nil {
		return fmt.Errorf("cannot set up the routing mesh: %w", err)
	}
	m.mesh, cfg.Mesh, cfg.Listeners = mesh, m.node.metrics.Mesh(mesh), docker.Listeners
	cfg.ListenAddresses, cfg.WatchResponses = docker.ListenAddresses, sockdiag.WatchResponses
	mesh.OnUnreachable(proxy.SetUnreachable)
	cfg.WatchSilence = mesh.OnSilent
	cfg.Names, cfg.WireGuard, cfg.Proxy = m.names, m.wireGuard, proxy
	cfg.HostRanges, networks.Check = m.node.hostRanges, ingress.CheckNewBridge
	cfg.Announce, cfg.Redirect = docker.Announce, docker.Redirect
	networks.HasDevice = docker.HasDevice
	networks.IPv6, cfg.ForgetClosed = mesh.IPv6(), mesh.ForgetClosed
	return nil
}

// storedCertificates returns the certificates of domains in the store of this node's manager, or nil.
func (m *membership) storedCertificates() *protocol.Sites {
	if lm := m.manager(); lm != nil {
		return dispatcher.StoredSites(lm.store.Snapshot(), time.Now())
	}
	return nil
}

// dial connects to the cluster port of a manager. Only a manager of this cluster can respond.
func (m *membership) dial(ctx context.Context, addr string) (net.Conn, error) {
	if m.locked {
		<-m.ending // without its key the node cannot prove its identity, so there is no use in trying
		return nil, datakeys.ErrLocked
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	addr = m.reachable(addr)
	plain, err := dialRepeatedly(ctx, func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	})
	if err != nil {
		return nil, err
	}
	config := identity.ClientTLS(m.node.credentials, identity.Manager, "", handshakequeue.Protocols(ctx)...)
	conn := tls.Client(plain, config)
	if err := conn.HandshakeContext(ctx); err != nil {
		plain.Close()
		return nil, err
	}
	return conn, nil
}

// reachable returns the address at which this machine reaches its own manager if addr is a router's address that the
// manager advertises. The router may forward it only for others. It returns any other addr as it is.
func (m *membership) reachable(addr string) string {
	if addr != m.state.AdvertiseAddr || m.manager() == nil || m.hasAdvertisedAddr() {
		return addr
	}
	listen, err := netip.ParseAddrPort(m.state.ListenAddr)
	switch {
	case err != nil:
		return addr
	case !listen.Addr().IsUnspecified():
		return m.state.ListenAddr
	case listen.Addr().Is4():
		return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), listen.Port()).String()
	}
	return netip.AddrPortFrom(netip.IPv6Loopback(), listen.Port()).String()
}

// hasAdvertisedAddr reports whether an interface of this machine has the address that it advertises.
func (m *membership) hasAdvertisedAddr() bool {
	host := m.state.Host()
	return !host.IsValid() || hostaddr.InterfaceWith(host) != ""
}

func (m *membership) tlsInfo() swarm.TLSInfo {
	if c := m.node.credentials.Current(); c != nil {
		return c.TLSInfo()
	}
	return swarm.TLSInfo{}
}

// close closes the engine and the data plane, once. The kernel keeps its rules and routes.
func (m *membership) close() error {
	var errs []error
	m.closing.Do(func() {
		if m.mesh != nil {
			errs = append(errs, m.mesh.Close())
		}
		if m.engine != nil {
			errs = append(errs, m.engine.Close())
		}
		errs = append(errs, m.names.Close()) // last, because running containers need it
	})
	return errors.Join(errs...)
}

// cleanUp removes everything of the membership from the machine: containers, engine networks and kernel state. run
// must have returned. It may be repeated.
func (m *membership) cleanUp(ctx context.Context) error {
	errs := []error{m.agent.Leave(ctx)}
	if m.mesh != nil {
		errs = append(errs, m.mesh.Remove(ctx))
	}
	return errors.Join(errs...)
}

// measureUsage makes an agent measure this machine.
func measureUsage(cfg *agent.Config) {
	m := meter.New("", cfg.StateDir)
	cfg.Meter = m
	cfg.Limits = func(info system.Info) (cpus, memory float64) { return m.Survey(doctor.EngineDirs(info)) }
}
