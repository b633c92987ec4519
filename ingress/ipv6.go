package ingress

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/miniswarm/miniswarm/ingress/conntrack"
	"github.com/miniswarm/miniswarm/ingress/internal/proxy"
	"github.com/miniswarm/miniswarm/ingress/nft"
	"github.com/miniswarm/miniswarm/ingress/overlay"
	"github.com/miniswarm/miniswarm/ingress/plan"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/network/dualstack"
)

// IPv6 is the part of a [Mesh] that serves IPv6. The kernel sends IPv6 clients to the replicas that listen on IPv6.
// If a port has none, a proxy passes its clients on over IPv4. Failures are logged and retried, and never fail IPv4.
type IPv6 struct {
	firewall firewall
	stale    *staleConnections
	// ingress is nil while peers cannot reach this node's replicas over IPv6.
	ingress atomic.Pointer[ingress6]
	off     atomic.Bool // see Off
	// installed is set while the kernel may have a state for IPv6.
	installed atomic.Bool

	prepared atomic.Bool // Prepare has limited forwarding, if that was needed
	noRouter atomic.Bool // the machine forwards only because of the mesh

	// These locks are taken after the mesh's.
	repairMu     sync.Mutex // keeps a repair from adding firewall rules that are being removed
	forwardingMu sync.Mutex
	forwarding   overlay.Forwarding6 // guarded by forwardingMu

	// The mesh's lock guards the rest.
	kernel    *overlay.Kernel
	table     *nft.Table
	tracked   *conntrack.Conn
	dial      proxy.Dial
	proxies   map[plan.PortKey]*proxy.Proxy
	want      plan.State
	known     bool  // the kernel has want
	unusable  error // why the kernel cannot forward, since the last Verify
	firewalld bool  // see firewalldChecksSources
	repairs   repairs
	failure   pacing.Failure
}

// ingress6 has what replicas need for their addresses.
type ingress6 struct {
	subnets dualstack.Subnets
	gateway netip.Addr
}

func newIPv6(log *slog.Logger, stateDir string, kernel *overlay.Kernel, table *nft.Table) *IPv6 {
	v := &IPv6{
		firewall:   firewall{ipv6: true},
		stale:      newStaleConnections(log, conntrack.IPv6()),
		forwarding: overlay.NewForwarding6(stateDir),
		kernel:     kernel.IPv6(),
		table:      table.IPv6(),
		tracked:    conntrack.IPv6(),
		dial:       proxy.DialFrom,
		repairs:    repairs{family: "ip6"},
		proxies:    map[plan.PortKey]*proxy.Proxy{},
	}
	installed, _ := v.table.Installed(context.Background()) // a kernel without IPv6 has no table
	v.installed.Store(installed)
	return v
}

// IPv6 returns the part of the mesh that serves IPv6. Its methods never wait for the mesh.
func (m *Mesh) IPv6() *IPv6 { return m.ipv6 }

var (
	errNoIPv6    = errors.New("IPv6 is disabled on this machine")
	errFirewalld = errors.New("IPv6 clients are not sent to this node's replicas, because firewalld would drop their " +
		"packets: set IPv6_rpfilter=no in /etc/firewalld/firewalld.conf and run 'firewall-cmd --reload'")
)

// Prepare makes the machine forward IPv6 packets for containers. Call it before the engine makes a network with IPv6:
// the engine would turn forwarding on in a way that can cost the machine its default route.
func (v *IPv6) Prepare(ctx context.Context) error {
	v.forwardingMu.Lock()
	defer v.forwardingMu.Unlock()
	if !overlay.HasIPv6() {
		return errNoIPv6
	}
	on := v.forwarding.On()
	if !on || !v.prepared.Load() {
		v.noRouter.Store(!on || v.forwarding.WasOff() &&
			(overlay.HasBridgeWithIPv6(plan.BridgeName("")) || v.firewall.policyRule(ctx) != nil))
		if v.noRouter.Load() {
			if err := v.firewall.closeForwarding(ctx); err != nil {
				return fmt.Errorf("limit IPv6 forwarding to containers: %w", err)
			}
		}
	}
	v.prepared.Store(true)
	return v.forwarding.Enable()
}

// Off reports whether the mesh has found that this node cannot forward IPv6 packets.
func (v *IPv6) Off() bool { return v.off.Load() }

// Attach gives the running container of a process its IPv6 address on the ingress network. addr is its IPv4 address
// there, and ports are its target ports. The engine's ingress network has no IPv6, because that can only be chosen
// for a new network, and would change the routes of all containers on it.
func (v *IPv6) Attach(pid int, addr netip.Addr, ports []plan.PortKey) error {
	in := v.ingress.Load()
	if in == nil {
		return errors.New("this node does not forward IPv6 to replicas at the moment; " +
			`no action is needed unless a warning says that "set up IPv6" failed`)
	}
	if !in.subnets.V4.Contains(addr) {
		return fmt.Errorf("the replica's IPv6 address is derived from %v, which is outside this node's current "+
			"ingress network %v; if this persists, replace the replica with 'miniswarm service update --force SERVICE'",
			addr, in.subnets.V4)
	}
	return overlay.Replica{PID: pid, Addr4: addr, Addr6: in.subnets.To6(addr), Via: in.gateway, Ports: ports}.AddIPv6()
}

// convergeIPv6 makes the kernel match the IPv6 form of the last plan. With reread it trusts nothing that it knows.
func (m *Mesh) convergeIPv6(ctx context.Context, in plan.Input, four plan.State, reread bool) (changed bool) {
	v := m.ipv6
	if !v.installed.Load() && len(v.proxies) == 0 &&
		!slices.ContainsFunc(in.Ports, func(p plan.PublishedPort) bool { return p.Addr.Is6() }) &&
		!slices.ContainsFunc(in.Networks, func(n plan.Network) bool { return n.Subnet6.IsValid() }) {
		return false
	}
	var err error
	in.Ports, err = v.listen(in)
	if reread || !v.known && v.unusable == nil {
		v.known, v.unusable = false, v.Prepare(ctx)
		v.firewalld = v.table.BesideFirewalld() && firewalldChecksSources()
	}
	var usable *ingress6
	if v.unusable != nil {
		err = errors.Join(err, v.clearKernel(ctx))
		if !errors.Is(v.unusable, errNoIPv6) {
			err = errors.Join(err, v.unusable)
		}
	} else {
		var applyErr error
		six := m.planner.IPv6(in)
		six.Table.BridgesFiltered = four.Table.BridgesFiltered
		changed, applyErr = v.apply(ctx, six)
		if v.firewalld {
			applyErr = errors.Join(applyErr, errFirewalld)
		}
		if base := v.want.Table.Base; applyErr == nil && base.Ingress.IsValid() {
			s := dualstack.Subnets{V4: four.Table.Ingress, V6: base.Ingress}
			usable = &ingress6{s, plan.NextHop(s.To4(base.Source))}
		}
		err = errors.Join(err, applyErr)
	}
	// Without the mesh's rules for IPv6, the proxies are ordinary servers behind the machine's firewall.
	if !v.installed.Load() || v.firewall.present.Load() {
		for _, p := range v.proxies {
			p.Admit()
		}
	}
	v.ingress.Store(usable)
	smallMTU := v.known && four.Table.Ingress.IsValid() && !v.want.Table.Ingress.IsValid()
	v.off.Store(v.unusable != nil || v.firewalld || smallMTU)
	m.logFailure(ctx, &v.failure, slog.LevelWarn, "set up IPv6", err)
	return changed
}

// listen opens a proxy for each port that has replicas or is held (its connections wait while the only replica is
// replaced), and closes the others. It returns the ports that have one. A port on which another process responds to
// IPv6 clients is left to that process.
func (v *IPv6) listen(in plan.Input) (open []plan.PublishedPort, err error) {
	published := slices.DeleteFunc(slices.Clone(in.Ports), func(p plan.PublishedPort) bool {
		return len(p.Backends) == 0 && !in.Holds(p.ServiceID) || p.Published == 0 || p.Addr.Is4()
	})
	// Closing comes first, because a port may move from all addresses to one.
	wanted, released := portKeys(published), releasedPorts{}
	for k, p := range v.proxies {
		if !wanted[k] {
			p.Close()
			released[k.Port] = time.Now()
			delete(v.proxies, k)
		}
	}
	for _, p := range published {
		if k := p.Key(); v.proxies[k] == nil {
			at := netip.AddrPortFrom(cmp.Or(k.Addr, netip.IPv6Unspecified()), k.Port)
			to := netip.AddrPortFrom(cmp.Or(k.In4().Addr, netip.AddrFrom4([4]byte{127, 0, 0, 1})), k.Port)
			var opened *proxy.Proxy
			failed := released.open(k.Port, func() (err error) {
				opened, err = proxy.Listen(k.Protocol.String(), at, to, v.dial)
				return err
			})
			if failed != nil {
				if !errors.Is(failed, syscall.EAFNOSUPPORT) {
					err = errors.Join(err, fmt.Errorf("service %s is not reachable over IPv6: %w", p.Name, failed))
				}
				continue
			}
			v.proxies[k] = opened
		}
		open = append(open, p)
	}
	return open, err
}

// apply adds routes and rules, switches the nftables table, and then removes what is unused: steps 3 to 5 of the
// package comment.
func (v *IPv6) apply(ctx context.Context, want plan.State) (changed bool, err error) {
	v.installed.Store(true)
	have := withoutTable(v.want)
	if !v.known {
		if have, err = v.kernel.Read(ctx, want); err != nil {
			return false, err
		}
		v.repairs.checkObjects(ctx, v.kernel, v.want, want, have)
	}
	d := plan.Compare(have, withoutTable(want))
	err = errors.Join(v.firewall.ensure(ctx, want.Table.Ingress), v.kernel.Add(ctx, d))
	v.stale.keep(want.Backends)
	var tableErr error
	if v.known {
		tableErr = v.table.Apply(ctx, want.Table)
	} else {
		changed, tableErr = v.table.Verify(ctx, want.Table)
	}
	if changed {
		v.repairs.checkTable(v.want.Table, want.Table)
	}
	if tableErr == nil {
		err = errors.Join(err, v.kernel.Delete(ctx, d))
	}
	err = errors.Join(err, v.stale.update(ctx, lacks(want.Backends, v.want.Backends)), tableErr)
	v.want, v.known, v.repairs.complete = want, err == nil, err == nil
	return v.known && (changed || !d.Empty()), err
}

// verifyTableIPv6 repairs the nftables table. After a failure, the next Apply or Verify tries again and logs the error.
func (m *Mesh) verifyTableIPv6(ctx context.Context) {
	v := m.ipv6
	if !v.known {
		return
	}
	repaired, err := v.table.Verify(ctx, v.want.Table)
	if repaired {
		v.repairs.checkTable(v.want.Table, v.want.Table)
	}
	v.known, v.repairs.complete = err == nil, err == nil
}

// repairFirewalls adds the missing rules of iptables and ip6tables. After a failure of ip6tables, the next Apply or
// Verify tries again and logs the error.
func (m *Mesh) repairFirewalls(ctx context.Context) error {
	m.noteEngineRules(ctx)
	err, v := m.firewall.check(ctx), m.ipv6
	v.repairMu.Lock()
	defer v.repairMu.Unlock()
	if v.installed.Load() {
		if v.noRouter.Load() && v.firewall.closeForwarding(ctx) != nil {
			v.prepared.Store(false)
		}
		_ = v.firewall.check(ctx)
	}
	return err
}

// clearKernel removes the table, the routes and the firewall's rules.
func (v *IPv6) clearKernel(ctx context.Context) error {
	if !v.installed.Load() {
		return nil
	}
	v.repairMu.Lock()
	defer v.repairMu.Unlock()
	v.want, v.known, v.repairs.complete = plan.State{}, false, false
	v.installed.Store(false)
	return errors.Join(v.table.Remove(ctx), v.kernel.Remove(ctx), v.firewall.remove(ctx))
}

// remove also ends the proxies, and restores the machine's settings.
func (v *IPv6) remove(ctx context.Context) error {
	v.ingress.Store(nil)
	_, err := v.listen(plan.Input{})
	if v.installed.Load() {
		err = errors.Join(err, v.clearKernel(ctx), v.tracked.ForgetOurs(ctx))
	}
	v.forwardingMu.Lock()
	defer v.forwardingMu.Unlock()
	v.prepared.Store(false)
	wasOff := v.forwarding.WasOff()
	if err = errors.Join(err, v.forwarding.Restore()); wasOff && !v.forwarding.On() {
		err = errors.Join(err, v.firewall.restorePolicy(ctx), v.firewall.remove(ctx))
	}
	return err
}

func (v *IPv6) close() error {
	_, err := v.listen(plan.Input{})
	return errors.Join(err, v.table.Close(), v.tracked.Close(), v.stale.close())
}
