package ingress

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/miniswarm/miniswarm/ingress/conntrack"
	"github.com/miniswarm/miniswarm/ingress/internal/synqueue"
	"github.com/miniswarm/miniswarm/ingress/internal/wireguard"
	"github.com/miniswarm/miniswarm/ingress/names"
	"github.com/miniswarm/miniswarm/ingress/nft"
	"github.com/miniswarm/miniswarm/ingress/overlay"
	"github.com/miniswarm/miniswarm/ingress/plan"
	"github.com/miniswarm/miniswarm/ingress/ports"
	"github.com/miniswarm/miniswarm/internal/base/openfiles"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/network/hostrange"
)

// ErrTaken means that another process has the data plane of this network namespace. The node works without one: its
// control plane and its containers do not need it.
var ErrTaken = errors.New("another miniswarm daemon on this machine serves published ports and overlay networks, " +
	"so this daemon cannot")

// lockName is the abstract socket address that a process with the data plane holds.
const lockName = "miniswarm-dataplane"

// Config has the settings and dependencies of a [Mesh].
type Config struct {
	// Logger receives log messages; nil: no logging.
	Logger *slog.Logger
	// StateDir stores the original values of changed kernel settings. It must exist. Empty: Remove restores only the
	// settings that this process changed.
	StateDir string
	// RunDir keeps the network namespace of WireGuard for the next process, and whether the engine makes firewall
	// rules. Empty: tunnels end with this process, and [Mesh.EngineLostRules] finds nothing.
	RunDir string
	// WireGuardInDaemon encrypts in this process even if the kernel has WireGuard.
	WireGuardInDaemon bool
	// Engine makes the networks of containers.
	Engine Networks
}

// Mesh applies the cluster's routing table to one node. See the package comment for concurrency.
type Mesh struct {
	log    *slog.Logger
	engine Networks
	unlock func() error
	runDir string
	stats  stats
	ipv6   *IPv6
	closed closedConnections
	stale  *staleConnections
	queue  *synqueue.Queue // nil if the kernel has none
	// bridgeChanges counts how often the mesh may have made or removed a network of the engine.
	bridgeChanges atomic.Uint64
	// verifyInterval is how often Run verifies everything without a reason.
	verifyInterval time.Duration
	// engineMu keeps the promise of [Networks], one call at a time. Its holder must not wait for mu.
	engineMu sync.Mutex

	mu          sync.Mutex // guards all fields below, except firewall, which has its own lock
	kernel      *overlay.Kernel
	table       dataPlane
	tracked     *conntrack.Conn
	firewall    firewall
	tunnel      *wireguard.Tunnel
	reserved    map[plan.PortKey]*ports.Reservation
	inUse       map[plan.PortKey]*ports.InUseError // owners of ports that could not be reserved, since the last Verify
	bridges     map[string]BridgeNetwork           // the engine's networks, by id; nil if not known
	hangErr     error                              // timeout of the engine, which is not asked again until it responds
	removal     bridgeRemoval
	input       plan.Input
	planner     plan.Incremental
	want        plan.State          // result of the last Build
	have        plan.State          // state of the kernel, without the nftables table
	known       bool                // have is correct
	applied     bool                // Apply was called in this process
	dead        map[netip.Addr]bool // suspect peers whose machines do not respond
	unreachable unreachablePeers
	underlay    underlay
	retryUDP    bool // dropping old UDP flows has failed and must be repeated

	bridgeModule  bridgeModule
	filterFailure pacing.Failure

	repairs      repairs
	disturbances uint64 // the table's Disturbances at the last verifyRules
}

// dataPlane is the nftables table that translates connections. Apply changes what differs from the last Apply.
// Verify changes what differs from the kernel's state.
type dataPlane interface {
	Apply(ctx context.Context, want plan.Table) error
	Verify(ctx context.Context, want plan.Table) (repaired bool, err error)
	// Disturbed reports whether another program may have changed nftables rules since the table was last read. It is
	// cheap.
	Disturbed() (bool, error)
	// Disturbances counts the changes of other programs that Apply and Verify have already noticed.
	Disturbances() uint64
	// Installed reports whether the table exists, made by this process or a former one.
	Installed(ctx context.Context) (bool, error)
	// Strangers returns the senders whose VXLAN packets were dropped lately.
	Strangers() ([]netip.Addr, error)
	Remove(ctx context.Context) error
	Close() error
}

// New reserves the data plane of the calling thread's network namespace. It changes nothing else. It returns
// ErrTaken if another process has it.
func New(c Config) (*Mesh, error) {
	if c.Engine == nil {
		return nil, errors.New("ingress: the configuration has no engine; please report this as a bug")
	}
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	unlock, err := ports.Lock(context.Background(), lockName)
	if errors.Is(err, syscall.EADDRINUSE) {
		return nil, ErrTaken
	}
	if err != nil {
		return nil, fmt.Errorf("this machine's daemon cannot open the socket that it uses as a lock: %w", err)
	}
	m := &Mesh{
		log:            c.Logger,
		engine:         c.Engine,
		unlock:         unlock,
		runDir:         c.RunDir,
		stale:          newStaleConnections(c.Logger, conntrack.IPv4()),
		bridgeModule:   bridgeModule{Dir: bridgeSysctls, Modprobe: "modprobe"},
		verifyInterval: defaultVerifyInterval,
		repairs:        repairs{family: "ip"},
		removal:        bridgeRemoval{due: pacing.NewSignal()},
		reserved:       map[plan.PortKey]*ports.Reservation{},
		inUse:          map[plan.PortKey]*ports.InUseError{},
	}
	m.tunnel = wireguard.New(
		wireguard.Config{StateDir: c.StateDir, RunDir: c.RunDir, InDaemon: c.WireGuardInDaemon, Logger: c.Logger})
	if err := m.open(c.StateDir); err != nil {
		return nil, errors.Join(err, unlock())
	}
	return m, nil
}

// open opens the kernel's interfaces.
func (m *Mesh) open(stateDir string) (err error) {
	if m.tracked, err = conntrack.Open(); err != nil {
		if errors.Is(err, syscall.EPROTONOSUPPORT) { // nftables needs the same kind of socket
			return fmt.Errorf("%w; this machine's kernel lacks the module nfnetlink: "+
				"run 'modprobe nfnetlink', or boot a kernel that has it", err)
		}
		return err
	}
	if m.kernel, err = overlay.Open(stateDir); err != nil {
		return errors.Join(err, m.tracked.Close())
	}
	table, err := nft.Open()
	if err != nil {
		m.kernel.Close()
		return errors.Join(err, m.tracked.Close())
	}
	m.table, m.ipv6 = table, newIPv6(m.log, stateDir, m.kernel, table)
	m.openSYNQueue(table)
	if !table.KeepsARP() {
		m.log.Warn("kernel lacks nftables for bridges", "module", "nf_tables_bridge",
			"effect", "connections to a service's virtual IP may take a detour through another node; "+
				"without bridge-nf-call-iptables, other containers can reach ports with a host address",
			"todo", "if that matters, boot a kernel with CONFIG_NF_TABLES_BRIDGE")
	}
	if !table.KeepsEntriesApart() {
		m.log.Warn("kernel lacks conntrack zones", "config", "CONFIG_NF_CONNTRACK_ZONES",
			"effect", "two connections from the same client port through different nodes may collide",
			"todo", "if connections to published ports fail now and then, boot a kernel with this option")
	}
	return nil
}

// Apply makes the node's network match in, which is always complete. It changes only what differs, and returns when
// the kernel has the new rules. The error joins everything that failed. The rest is applied, and the next Apply or
// Verify tries the failed parts again. An *ports.InUseError names a process that uses a published port.
func (m *Mesh) Apply(ctx context.Context, in plan.Input) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.input = in
	_, err := m.reconcile(ctx)
	return err
}

// Installed reports whether the kernel has routes of the mesh, made by this process or a former one. After a boot it
// has none.
func (m *Mesh) Installed(ctx context.Context) (bool, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	installed, err := m.table.Installed(ctx)
	if err != nil {
		return false, fmt.Errorf("look for nftables rules of an earlier daemon: %w", err)
	}
	return installed, nil
}

// Verify compares the state of the kernel and the engine with the last Apply, and repairs differences. Before the
// first Apply it does nothing.
func (m *Mesh) Verify(ctx context.Context) (repaired bool, err error) {
	m.firewall.quiet.Store(0)
	return m.verify(ctx, m.list(ctx))
}

// verify is Verify after the engine's networks were listed. An engine that hangs, and programs that are changing
// firewall rules, must not delay changes of routes. So the lock is not held while waiting for them.
func (m *Mesh) verify(ctx context.Context, l listed) (repaired bool, err error) {
	if !m.isApplied() {
		return false, nil
	}
	var firewallErr error
	reorder := m.firewall.order.due(time.Now()) || m.ipv6.firewall.order.due(time.Now())
	if m.firewall.checkDue() || reorder || hasLegacyTables() {
		firewallErr = m.repairFirewalls(ctx)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.applied {
		return false, nil // Remove was called in the meantime
	}
	// A list is outdated if the mesh has made or removed a network since. A new network would lose its devices.
	if l.changes != m.bridgeChanges.Load() {
		l.bridges = m.bridges
	}
	m.setBridges(l.bridges, l.err)
	clear(m.inUse)
	m.known = false
	repaired, err = m.reconcile(ctx)
	others := errors.Join(l.err, firewallErr, m.kernel.Hairpin(""))
	if others != nil && Waiting(err) {
		err = nil // it would only distract from the failure
	}
	return repaired, errors.Join(others, err)
}

// isApplied reports whether Apply was called.
func (m *Mesh) isApplied() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.applied
}

// reconcile performs the steps of the package comment. Engines can be slow. So if the engine has to make a network
// first, everything that does not depend on that network is applied before.
func (m *Mesh) reconcile(ctx context.Context) (changed bool, err error) {
	defer m.reportRepairs()
	var errs []error
	in := m.input
	in.Peers = m.markDead(slices.Clone(in.Peers))
	m.unreachable.update(&in)
	if !m.known || m.underlay.device == "" {
		m.underlay.measure(in.Peers)
	}
	in.UnderlayMTU, in.UnderlayDevice = m.underlay.mtu, m.underlay.device
	errs = append(errs, m.applyTunnel(&in))
	in.Ports, err = withinLimit(in.Ports, openfiles.Own())
	errs = append(errs, err)
	in.Ports = m.reserve(in.Ports, &errs)
	if rest, ok := m.withExistingBridges(in); ok {
		changed, _, err = m.converge(ctx, rest)
		errs = append(errs, err)
	}
	if in.Networks, err = m.ensureBridges(ctx, in); err != nil {
		errs = append(errs, err)
	}
	changedAgain, tableApplied, err := m.converge(ctx, in)
	errs = append(errs, err)
	if all := m.applied && m.ingressID() == ""; all != m.unreachable.all {
		m.unreachable.all = all
		m.unreachable.update(&in)
	}
	if tableApplied {
		// A network that waits for its containers is no failure, and would only distract from one.
		if err := m.removeUnusedBridges(ctx); !Waiting(err) || errors.Join(errs...) == nil {
			errs = append(errs, err)
		}
	}
	return changed || changedAgain, errors.Join(errs...)
}

// reapply applies the last input again. It fails only if the kernel does not have the plan afterwards. Other errors,
// such as a port in use or a network that waits for its containers, are those of the last Apply.
func (m *Mesh) reapply(ctx context.Context) error {
	if _, err := m.reconcile(ctx); !m.known {
		return err
	}
	return nil
}

// converge makes the kernel match in. It reads the kernel's state first, unless that is known. tableApplied reports
// whether the nftables table has its new rules. Then no connection depends on objects that are not in in.
func (m *Mesh) converge(ctx context.Context, in plan.Input) (changed, tableApplied bool, err error) {
	var errs []error
	var prev *plan.State
	if m.applied {
		prev = &m.want
	}
	want, err := m.planner.Build(in, prev)
	if err != nil {
		errs = append(errs, err)
		if len(want.Sysctls) == 0 {
			return false, false, err // there is no plan at all
		}
	}
	verify := !m.known
	if verify {
		if m.have, err = m.kernel.Read(ctx, want); err != nil {
			return false, false, errors.Join(append(errs, err)...)
		}
		m.repairs.checkObjects(ctx, m.kernel, m.want, want, m.have)
	}
	if err := m.firewall.ensure(ctx, want.Table.Ingress); err != nil {
		errs = append(errs, err)
	}
	m.known = false // until every step has succeeded
	d := plan.Compare(m.have, withoutTable(want))
	changed = !d.Empty()
	devicesMade := len(d.Overlays.Add) > 0
	var kernelErr error
	if devicesMade {
		kernelErr = m.kernel.AddDevices(ctx, d.Overlays.Add)
		if m.have, err = m.kernel.Read(ctx, want); err != nil {
			m.repairs.complete = false
			return changed, false, errors.Join(append(errs, kernelErr, err)...)
		}
		d = plan.Compare(m.have, withoutTable(want))
	}
	kernelErr = errors.Join(kernelErr, m.kernel.Add(ctx, d))
	want.Table.BridgesFiltered = m.want.Table.BridgesFiltered
	if verify || devicesMade {
		want.Table.BridgesFiltered = m.filterBridges(ctx, want.Overlays)
	}
	m.stale.keep(want.Backends)
	var tableErr error
	tableChanged := false
	if verify {
		tableChanged, tableErr = m.table.Verify(ctx, want.Table)
	} else {
		tableErr = m.table.Apply(ctx, want.Table)
	}
	if tableChanged {
		m.repairs.checkTable(m.want.Table, want.Table)
	}
	if tableErr == nil {
		// Nothing uses the removed objects any more.
		kernelErr = errors.Join(kernelErr, m.kernel.Delete(ctx, d))
	}
	errs = append(errs, kernelErr, tableErr, m.dropConnections(ctx, want))
	if devicesMade {
		m.ipv6.repairs.complete = false // a new device has lost its IPv6 addresses and routes
	}
	changed = m.convergeIPv6(ctx, in, want, verify || devicesMade) || changed
	newBackends := prev == nil || lacks(prev.Backends, want.Backends)
	m.want, m.have, m.applied = want, withoutTable(want), true
	m.known = kernelErr == nil && tableErr == nil
	m.repairs.complete = m.known
	m.stats.converged(want, in)
	if newBackends {
		errs = append(errs, m.kernel.Hairpin("")) // a new local backend has a new port on the bridge
	}
	m.updateSYNQueue(in.QueueTargets())
	return changed || tableChanged, tableErr == nil, errors.Join(errs...)
}

// withoutTable returns the part of a state that package overlay applies.
func withoutTable(s plan.State) plan.State {
	s.Table = plan.Table{}
	return s
}

// reserve reserves the published ports, releases all others, and returns the ports that no other process uses.
func (m *Mesh) reserve(published []plan.PublishedPort, errs *[]error) []plan.PublishedPort {
	var free []plan.PublishedPort
	// Releasing comes first, because a port may move from all addresses to one.
	wanted, released := portKeys(published), releasedPorts{}
	for k, r := range m.reserved {
		if !wanted[k] {
			released[k.Port] = time.Now()
			*errs = append(*errs, r.Close())
			delete(m.reserved, k)
		}
	}
	for _, p := range published {
		// plan.Build returns an error for port 0. The proxy holds a port on an IPv6 address.
		if k := p.Key(); m.reserved[k] == nil && k.Port != 0 && !k.Addr.Is6() {
			var r *ports.Reservation
			err := released.open(k.Port, func() (err error) { r, err = m.reservePort(k); return err })
			if err != nil {
				if e, ok := errors.AsType[*ports.InUseError](err); ok {
					m.inUse[k] = e
				}
				*errs = append(*errs, fmt.Errorf("service %s is not reachable through this node: %w", p.Name, err))
				continue
			}
			m.reserved[k] = r
			delete(m.inUse, k)
		}
		free = append(free, p)
	}
	return free
}

// ingressID returns the id of the ingress network in the last plan, or "".
func (m *Mesh) ingressID() string {
	for _, o := range m.want.Overlays {
		if o.Ingress {
			return o.ID
		}
	}
	return ""
}

func portKeys(published []plan.PublishedPort) map[plan.PortKey]bool {
	keys := make(map[plan.PortKey]bool, len(published))
	for _, p := range published {
		keys[p.Key()] = true
	}
	return keys
}

// reservePort reserves one port. Port 53 stays free on overlay networks, for the DNS server of containers, and on
// 127.0.0.53, for that of the machine. The nftables table does not translate it there either.
func (m *Mesh) reservePort(k plan.PortKey) (*ports.Reservation, error) {
	if k.Port != names.DefaultPort || k.In4().Addr.IsValid() {
		return ports.Reserve(k, m.inUse[k])
	}
	ranges, err := m.kernel.HostRanges()
	if err != nil {
		return nil, err
	}
	var own []netip.Addr
	for _, r := range ranges {
		if r.Kind == hostrange.Address && r.Prefix.IsSingleIP() && !slices.Contains(own, r.Prefix.Addr()) {
			own = append(own, r.Prefix.Addr())
		}
	}
	return ports.ReserveAt(k, m.inUse[k], own)
}

// dropConnections removes tracked connections to backends that no longer exist, and UDP flows that are older than
// the backends of their port. After a failure the next call repeats it.
func (m *Mesh) dropConnections(ctx context.Context, want plan.State) error {
	staleErr := m.stale.update(ctx, !m.applied || lacks(want.Backends, m.want.Backends))
	served := map[plan.PortKey]bool{}
	for _, p := range m.want.Table.Ports {
		served[p.PortKey] = len(p.Backends) > 0 && !m.retryUDP
	}
	var fresh []uint16
	for _, p := range want.Table.Ports {
		if p.Protocol == plan.UDP && len(p.Backends) > 0 && !served[p.PortKey] {
			fresh = append(fresh, p.Port)
		}
	}
	var err error
	if len(fresh) > 0 {
		_, err = m.tracked.ForgetUntranslated(ctx, fresh)
	}
	m.retryUDP = err != nil
	return errors.Join(staleErr, err)
}

// lacks reports whether some has an address that is not in all. Both are sorted and have no duplicates.
func lacks(all, some []netip.Addr) bool {
	for _, a := range all {
		if len(some) > 0 && some[0] == a {
			some = some[1:]
		}
	}
	return len(some) > 0
}

// Remove removes everything that any Mesh made in this network namespace. The Mesh can be used again afterwards.
func (m *Mesh) Remove(ctx context.Context) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	var errs []error
	errs = append(errs,
		m.ipv6.remove(ctx),
		m.table.Remove(ctx),
		m.kernel.Remove(ctx),
		m.firewall.remove(ctx),
		m.tunnel.Remove(),
		m.tracked.ForgetOurs(ctx),
		m.removeBridges(ctx, nil))
	for _, k := range slices.Collect(maps.Keys(m.reserved)) {
		errs = append(errs, m.reserved[k].Close())
		delete(m.reserved, k)
	}
	m.updateSYNQueue(plan.QueueTargets{})
	errs = append(errs, m.forgetEngineRules())
	m.input, m.want, m.have = plan.Input{}, plan.State{}, plan.State{}
	m.known, m.applied, m.retryUDP, m.repairs.complete = false, false, false, false
	m.bridges, m.dead, m.hangErr = nil, nil, nil
	m.underlay = underlay{}
	return errors.Join(errs...)
}

// Close releases the data plane for another process and leaves the kernel's state in place. Published ports are
// still translated, but no longer reserved. Run must have ended, and the Mesh must not be used afterwards. A Verify
// that is waiting does nothing: it would reserve ports that are never released.
func (m *Mesh) Close() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.applied = false
	m.tunnel.Close()
	errs := []error{
		m.closeSYNQueue(), m.table.Close(), m.tracked.Close(), m.closed.close(), m.stale.close(), m.ipv6.close(),
	}
	m.kernel.Close()
	for k, r := range m.reserved {
		errs = append(errs, r.Close())
		delete(m.reserved, k)
	}
	return errors.Join(append(errs, m.unlock())...)
}
