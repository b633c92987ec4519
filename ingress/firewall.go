package ingress

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os/exec"
	"slices"
	"sync"
	"sync/atomic"
)

// firewall keeps the rules in the machine's iptables that accept connections of the mesh. Docker drops forwarded
// packets to containers from outside, and a rule in the mesh's own table cannot prevent that. The rules are changed
// with the iptables command, as Docker does, so they work with nftables and with the older kernel interface.
//
// The mesh's own chain is in firewallchain.go, and its rules in other chains are in firewallexceptions.go.
//
// The command waits up to five seconds for other programs that are changing rules. So callers must call check before
// they take a lock that others need.
type firewall struct {
	ipv6 bool // the rules are those of ip6tables

	mu      sync.Mutex   // held while rules are changed
	present atomic.Bool  // the rules existed at the last check
	quiet   atomic.Int64 // rounds of verify since the kernel last reported a change of nftables rules
	ingress atomic.Value // netip.Prefix: the subnet of the ingress network
	order   dockerUserOrder
}

// quietRounds is after how many rounds of verify the rules are checked without a report: one may have been lost, or a
// check may have failed unnoticed.
const quietRounds = 30

// checkDue reports whether this round of verify checks the rules. A check starts several processes, which cost more
// than everything else on an idle node.
func (f *firewall) checkDue() bool { return f.quiet.Add(1)%quietRounds == 1 || !f.present.Load() }

// ensure adds the rules, unless they existed at the last check.
func (f *firewall) ensure(ctx context.Context, ingress netip.Prefix) error {
	if f.ingress.Swap(ingress) == ingress && f.present.Load() {
		return nil
	}
	return f.check(ctx)
}

// check adds the rules if they are missing. It works before and after Docker has made its chains.
func (f *firewall) check(ctx context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	read := f.listOnce(ctx)
	err := f.ensureChain(ctx, read)
	if err == nil {
		ingress, _ := f.ingress.Load().(netip.Prefix)
		var engine []exception
		if engine, err = f.engineExceptions(read); err == nil {
			err = f.setExceptions(ctx, read, slices.Concat(clusterTraffic, f.exceptions(ingress), engine))
		}
	}
	if errors.Is(err, exec.ErrNotFound) {
		err = nil // without iptables Docker has no such rules either
	}
	f.present.Store(err == nil)
	if err != nil {
		return fmt.Errorf("allow routing mesh traffic in Docker's firewall: %w", err)
	}
	return nil
}

// remove removes the rules, and the chains that are no longer used.
func (f *firewall) remove(ctx context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.present.Store(false)
	f.order.reset()
	return errors.Join(f.setExceptions(ctx, f.listOnce(ctx), nil), f.removeChain(ctx), f.removeEmptyChains(ctx))
}
