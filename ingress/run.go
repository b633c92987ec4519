package ingress

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/ingress/overlay"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
)

const (
	defaultVerifyInterval = 10 * time.Second
	// After another program has changed a rule, its next changes are awaited for quietDelay, or for busyDelay if
	// there was such a change just before. Engines that start many containers change rules all the time.
	quietDelay = 50 * time.Millisecond
	busyDelay  = 500 * time.Millisecond
)

// Run keeps the data plane as it was last applied, until ctx ends. It repairs changes of other programs: at once if
// the kernel reports them, otherwise within ten seconds. It also finds out which suspect peers are dead. It uses the
// network namespace of the calling thread. It returns nil when ctx ends. Failures are logged and retried.
func (m *Mesh) Run(ctx context.Context) error {
	changes, stop, err := watchRules()
	if err != nil {
		return err
	}
	defer stop()
	watcher, err := overlay.Watch()
	if err != nil {
		return err
	}
	defer watcher.Close()
	var removing sync.WaitGroup
	defer removing.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	removing.Go(func() { m.stale.run(ctx) })
	removing.Go(func() { m.ipv6.stale.run(ctx) })
	removing.Go(func() { m.runBridgeRemoval(ctx) })
	verify := time.NewTicker(m.verifyInterval)
	defer verify.Stop()
	dead := &deadPeers{m: m, responded: map[netip.Addr]bool{}}
	pinging := time.NewTimer(0)
	defer pinging.Stop()
	legacy := &legacyWatch{m: m}
	comparing := time.NewTimer(0)
	defer comparing.Stop()
	settle := time.After(quietDelay) // rules may have changed before watchRules
	var settleRoutes <-chan time.Time
	var overlaps []OverlapError
	wait := quietDelay
	var rulesFailure, legacyFailure, routesFailure, verifyFailure, pingFailure pacing.Failure
	var listing chan listed // nil unless the engine is being asked
	defer func() {
		if listing != nil {
			<-listing
		}
	}()
	var tunnelTick <-chan time.Time
	var tunnelFailure pacing.Failure
	for {
		if tunnelTick == nil {
			tunnelTick = m.nextTunnelTick()
		}
		select {
		case <-tunnelTick:
			tunnelTick = nil
			m.logFailure(ctx, &tunnelFailure, slog.LevelError, "maintain WireGuard", m.tickTunnel(ctx))
		case <-changes:
			m.firewall.quiet.Store(0)
			if settle == nil {
				settle = time.After(wait)
				wait = busyDelay
			}
		case <-settle:
			settle = nil
			disturbed, err := m.verifyRules(ctx)
			m.logFailure(ctx, &rulesFailure, slog.LevelError, "repair firewall rules", err)
			if !disturbed {
				wait = quietDelay
			}
		case <-comparing.C:
			pause, err := legacy.check(ctx)
			m.logFailure(ctx, &legacyFailure, slog.LevelError, "repair iptables rules", err)
			comparing.Reset(pause)
		case <-watcher.C:
			if settleRoutes == nil {
				settleRoutes = time.After(quietDelay)
			}
		case <-settleRoutes:
			settleRoutes = nil
			m.logFailure(ctx, &routesFailure, slog.LevelWarn, "repair routes", m.verifyRoutes(ctx, watcher.Take()))
		case <-verify.C:
			overlaps = m.logOverlaps(overlaps)
			wait = quietDelay
			if listing == nil {
				listing = m.startListing(ctx)
			}
		case l := <-listing:
			listing = nil
			_, err := m.verify(ctx, l)
			if Waiting(err) {
				err = nil
			}
			m.logFailure(ctx, &verifyFailure, slog.LevelError, "check network settings", err)
		case <-pinging.C:
			pause, err := dead.check(ctx, time.Now())
			m.logFailure(ctx, &pingFailure, slog.LevelWarn, "ping other nodes", err)
			pinging.Reset(pause)
		case <-ctx.Done():
			return nil
		}
	}
}

// logFailure logs a failure of a repeated operation now and then, and its end.
func (m *Mesh) logFailure(
	ctx context.Context, f *pacing.Failure, level slog.Level, operation string, err error,
) {
	switch {
	case ctx.Err() != nil:
	case err == nil:
		if failed, lasted := f.Recovered(time.Now()); failed {
			m.log.Info("network maintenance succeeds again",
				"operation", operation, "lasted", lasted.Round(time.Millisecond))
		}
	default:
		if log, lasting := f.Failed(time.Now(), err.Error()); log {
			m.log.Log(ctx, level, "network maintenance failed, retrying",
				"operation", operation, "since", lasting.Round(time.Second), "err", err,
				"todo", "if this persists, run 'miniswarm doctor' on this node")
		}
	}
}

// listed is the result of listing the engine's networks.
type listed struct {
	bridges map[string]BridgeNetwork
	err     error
	changes uint64 // the mesh's bridgeChanges before the request
}

func (m *Mesh) list(ctx context.Context) listed {
	l := listed{changes: m.bridgeChanges.Load()}
	l.bridges, l.err = m.listBridges(ctx)
	return l
}

// startListing lists the engine's networks in a goroutine, because the engine may be slow. The channel receives the
// response, at the latest when ctx ends.
func (m *Mesh) startListing(ctx context.Context) chan listed {
	response := make(chan listed, 1)
	go func() { response <- m.list(ctx) }()
	return response
}

// verifyRoutes is the part of Verify for routes, devices and settings. It reads only what the events make necessary.
func (m *Mesh) verifyRoutes(ctx context.Context, events overlay.Events) (err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.applied {
		return nil
	}
	if events.Settings() {
		var changed []string
		if changed, err = m.repairSettings(); m.repairs.complete {
			m.reportRepairs(changed...)
		}
	}
	err = errors.Join(err, m.kernel.HairpinNew(events))
	if events.Damage(m.want) || events.Damage(m.ipv6.want) {
		m.known = false
		return errors.Join(err, m.reapply(ctx))
	}
	return err
}

// repairSettings repairs the kernel settings, and names those that another program has changed.
func (m *Mesh) repairSettings() (changed []string, err error) {
	for one := range slices.Chunk(m.want.Sysctls, 1) {
		foreign, repairErr := m.kernel.RepairSettings(one)
		if foreign {
			changed = append(changed, "sysctl "+one[0].Key)
		}
		err = errors.Join(err, repairErr)
	}
	return changed, err
}

// verifyRules is the part of Verify for firewall rules. disturbed reports whether another program has changed any
// rule.
func (m *Mesh) verifyRules(ctx context.Context) (disturbed bool, err error) {
	if disturbed, err = m.verifyTable(ctx); !disturbed {
		return false, err
	}
	return true, errors.Join(err, m.repairFirewalls(ctx))
}

func (m *Mesh) verifyTable(ctx context.Context) (disturbed bool, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.applied {
		return false, nil
	}
	disturbed, err = m.table.Disturbed()
	// Apply or a repair of routes may have noticed the change first. They repair the table, but no iptables rule.
	disturbed = disturbed || m.table.Disturbances() != m.disturbances
	if err != nil || !disturbed {
		return disturbed, err
	}
	repaired, err := m.table.Verify(ctx, m.want.Table)
	m.disturbances = m.table.Disturbances()
	if repaired {
		m.repairs.checkTable(m.want.Table, m.want.Table)
	}
	m.verifyTableIPv6(ctx)
	m.reportRepairs()
	return true, err
}

// watchRules returns a channel that receives a value after any program, also this one, has changed nftables rules.
// stop ends that and waits.
func watchRules() (changes <-chan struct{}, stop func(), err error) {
	conn, err := netlink.Dial(unix.NETLINK_NETFILTER, nil)
	if err != nil {
		return nil, nil, fmt.Errorf("watch firewall rules: %w", err)
	}
	if err := conn.JoinGroup(unix.NFNLGRP_NFTABLES); err != nil {
		if errors.Is(err, unix.EPERM) {
			err = fmt.Errorf("%w (this needs CAP_NET_ADMIN: run the daemon as root)", err)
		}
		return nil, nil, errors.Join(fmt.Errorf("watch firewall rules: %w", err), conn.Close())
	}
	signal, done := make(chan struct{}, 1), make(chan struct{})
	go func() {
		defer close(done)
		for {
			_, err := conn.Receive()
			if err != nil && !errors.Is(err, unix.ENOBUFS) { // ENOBUFS: there were too many changes
				return
			}
			pacing.Send(signal)
		}
	}()
	return signal, func() { conn.Close(); <-done }, nil
}
