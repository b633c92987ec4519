package ingress

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/miniswarm/miniswarm/ingress/internal/command"
	"github.com/miniswarm/miniswarm/ingress/plan"
)

// firewall keeps a rule in the machine's filter table that accepts forwarded connections of the mesh. Docker drops
// forwarded packets to containers from outside, and a rule in the mesh's own table cannot prevent that. The rule is
// changed with the iptables command, as Docker does, so it works with nftables and with the older kernel interface.
//
// The rule exists twice. DOCKER-USER is the chain that Docker leaves to its users. But whenever Docker makes a
// network, it removes its jump to that chain and adds it again some milliseconds later. In between, the first packet
// of a connection would be dropped, and sent again after a second. So the rule is also in FORWARD, before all jumps
// to Docker's chains. Rules of other programs before that still decide first.
//
// Rules in other chains are in firewallexceptions.go.
//
// The command waits up to five seconds for other programs that are changing rules. So callers must call check before
// they take a lock that others need.
type firewall struct {
	ipv6 bool // the rules are those of ip6tables

	mu      sync.Mutex   // held while rules are changed
	present atomic.Bool  // the rules existed at the last check
	quiet   atomic.Int64 // rounds of verify since the kernel last reported a change of nftables rules
	ingress atomic.Value // netip.Prefix: the subnet of the ingress network
}

// quietRounds is after how many rounds of verify the rules are checked without a report: one may have been lost, or a
// check may have failed unnoticed.
const quietRounds = 30

// checkDue reports whether this round of verify checks the rules. A check starts about ten processes, which cost more
// than everything else on an idle node.
func (f *firewall) checkDue() bool { return f.quiet.Add(1)%quietRounds == 1 || !f.present.Load() }

const (
	forward    = "FORWARD"
	dockerUser = "DOCKER-USER"
	// dockerJump is part of the rules in FORWARD that jump to Docker's chains.
	dockerJump = "-j DOCKER"
)

// acceptRule returns the rule as iptables prints it, without its chain.
func acceptRule() []string {
	return []string{"-m", "connmark", "--mark", fmt.Sprintf("%#x/%#x", plan.MarkOurs, plan.MarkMask),
		"-m", "comment", "--comment", "miniswarm", "-j", "ACCEPT"}
}

func inChain(action, chain string) []string {
	return append([]string{action, chain}, acceptRule()...)
}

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
	err := f.iptables(ctx, inChain("-C", dockerUser)...)
	if err != nil && !errors.Is(err, exec.ErrNotFound) {
		// Docker uses an existing chain as it is.
		if err = f.iptables(ctx, "-N", dockerUser); err == nil || chainExists(err) {
			err = f.iptables(ctx, inChain("-I", dockerUser)...)
		}
	}
	if err == nil {
		err = f.insertBeforeDockerRules(ctx)
	}
	if err == nil {
		ingress, _ := f.ingress.Load().(netip.Prefix)
		var engine []exception
		if engine, err = f.engineExceptions(ctx); err == nil {
			err = f.setExceptions(ctx, append(f.exceptions(ingress), engine...))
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

// insertBeforeDockerRules puts the rule before Docker's rules in FORWARD, if there are any.
func (f *firewall) insertBeforeDockerRules(ctx context.Context) error {
	list, err := command.Output(ctx, "", f.command(), "-w", "5", "-S", forward)
	if err != nil {
		return err
	}
	at, found := positionInForward(list)
	if at == 0 && !found && f.ipv6 {
		at = 1 // engines before 27 have no rules for IPv6
	}
	if at == 0 && !found && strings.HasPrefix(list, "-P "+forward+" DROP") {
		// An engine with the nftables backend has no rules here, but the policy still applies.
		at = strings.Count(list, "\n-A ") + 1
	}
	if at == 0 {
		return nil
	}
	if !found && f.iptables(ctx, inChain("-C", forward)...) == nil {
		return nil // the rule exists, but this version of iptables prints it in another form
	}
	rule := strings.Join(acceptRule(), " ")
	change := fmt.Sprintf("-I %s %d %s\n", forward, at, rule)
	if found {
		change = fmt.Sprintf("-D %s %s\n", forward, rule) + change
	}
	// One transaction deletes and inserts the rule, so that it is never missing.
	_, err = command.Output(ctx, "*filter\n"+change+"COMMIT\n", f.command()+"-restore", "--noflush", "-w", "5")
	return err
}

// positionInForward returns the number at which the rule must be inserted in FORWARD, given the output of iptables
// -S. It returns 0 if the rule is in the right place or Docker has no rules there. found reports whether the rule
// exists anywhere in the chain.
func positionInForward(list string) (at int, found bool) {
	rule, n, behind := strings.Join(acceptRule(), " "), 0, false
	for line := range strings.Lines(list) {
		has, ok := strings.CutPrefix(strings.TrimSpace(line), "-A "+forward+" ")
		if !ok {
			continue
		}
		n++
		switch {
		case has == rule && !behind:
			return 0, true
		case has == rule:
			found = true
		case strings.Contains(has, dockerJump):
			at = cmp.Or(at, n)
			behind = behind || !strings.HasSuffix(has, " "+dockerUser)
		}
	}
	return at, found
}

// remove removes the rules, and the chain if it is not used.
func (f *firewall) remove(ctx context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.present.Store(false)
	for _, chain := range []string{forward, dockerUser} {
		for {
			err := f.iptables(ctx, inChain("-D", chain)...)
			if errors.Is(err, exec.ErrNotFound) {
				return nil
			}
			if err := ctx.Err(); err != nil {
				return err
			}
			if err != nil {
				break // there are no more
			}
		}
		if err := f.iptables(ctx, inChain("-C", chain)...); err == nil {
			return fmt.Errorf("remove the routing mesh's rule from firewall chain %s: it is still there; "+
				"run '%s %s' on this node", chain, f.command(), strings.Join(inChain("-D", chain), " "))
		}
	}
	// This fails while Docker uses the chain, or while it has other rules. That is correct.
	_ = f.iptables(ctx, "-X", dockerUser)
	return f.removeExceptions(ctx)
}

func chainExists(err error) bool { return strings.Contains(err.Error(), "already exists") }

// iptables runs the command. With -w it waits for other programs that are changing rules.
func (f *firewall) iptables(ctx context.Context, args ...string) error {
	_, err := command.Output(ctx, "", f.command(), append([]string{"-w", "5"}, args...)...)
	return err
}
