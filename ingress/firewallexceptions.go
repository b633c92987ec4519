package ingress

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/ingress/internal/command"
	"github.com/miniswarm/miniswarm/ingress/nft"
	"github.com/miniswarm/miniswarm/ingress/plan"
)

// iptablesChain is a chain of iptables, which belongs to the machine's administrator and to Docker.
type iptablesChain struct{ table, name string }

var (
	inputChain   = iptablesChain{"filter", "INPUT"}
	forwardChain = iptablesChain{"filter", forward}
	outputChain  = iptablesChain{"filter", "OUTPUT"}
	rawChain     = iptablesChain{"raw", "PREROUTING"}
)

// exception is a rule at the top of a chain that accepts packets which later rules may drop.
type exception struct {
	chain iptablesChain
	// key is how the rule begins when iptables prints it. Versions of iptables print the rest differently.
	key, rest string
}

// exceptions returns the exceptions for a node with that ingress subnet, which may be invalid. They open no port to
// other machines: that is the administrator's decision.
func exceptions(ingress netip.Prefix) []exception {
	// Docker's own name server is inside the container, so no firewall that was written for Docker allows this one.
	const toNameServer = "--dport 53 -m addrtype --dst-type LOCAL --limit-iface-in"
	fromContainers := "-i " + plan.BridgeName("") + "+"
	all := []exception{
		{inputChain, fromContainers + " -p udp", toNameServer},
		{inputChain, fromContainers + " -p tcp", toNameServer},
	}
	if !ingress.IsValid() {
		return all
	}
	toIngress := "-d " + ingress.String()
	return append(all,
		// 'miniswarm doctor' pings the other nodes on the ingress network.
		exception{inputChain, toIngress + " -p icmp", ""},
		// Engines from 28.2 on drop packets from other nodes to replicas here, if an older engine has made the network.
		// The mesh's own table still admits only connections of published ports.
		exception{rawChain, toIngress, ""})
}

// setExceptions adds the exceptions that are missing, and removes all others.
func (f *firewall) setExceptions(ctx context.Context, want []exception) error {
	var errs []error
	for _, c := range f.chains() {
		list, err := f.list(ctx, c)
		if err != nil {
			continue // the kernel lacks the table, or nft has written rules into it that iptables cannot handle
		}
		if changes := c.changes(list, want); changes != "" {
			_, err := command.Output(ctx, "*"+c.table+"\n"+changes+"COMMIT\n",
				f.command()+"-restore", "--noflush", "-w", "5")
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// removeExceptions removes all exceptions, and the chains that existed only for them.
func (f *firewall) removeExceptions(ctx context.Context) error {
	err := f.setExceptions(ctx, nil)
	deleteIfEmpty := nft.DeleteIfEmpty
	if f.ipv6 {
		deleteIfEmpty = nft.DeleteIfEmpty6
	}
	for _, c := range f.chains() {
		if list, _ := f.list(ctx, c); list == "-P "+c.name+" ACCEPT\n" {
			err = errors.Join(err, deleteIfEmpty(c.table, c.name))
		}
	}
	return err
}

func (f *firewall) list(ctx context.Context, c iptablesChain) (string, error) {
	return command.Output(ctx, "", f.command(), "-w", "5", "-t", c.table, "-S", c.name)
}

// changes returns the lines for iptables-restore that give the chain its wanted exceptions. list is the output of
// iptables -S.
func (c iptablesChain) changes(list string, want []exception) string {
	const end = " -m comment --comment miniswarm-managed -j ACCEPT\n"
	missing := slices.DeleteFunc(slices.Clone(want), func(e exception) bool { return e.chain != c })
	var out strings.Builder
	for line := range strings.Lines(list) {
		rule, ok := strings.CutPrefix(line, "-A "+c.name+" ")
		if !ok || !strings.HasSuffix(strings.ReplaceAll(rule, `"`, ""), end) {
			continue
		}
		if i := slices.IndexFunc(missing, func(e exception) bool { return strings.HasPrefix(rule, e.key+" ") }); i >= 0 {
			missing = slices.Delete(missing, i, i+1)
		} else {
			out.WriteString("-D " + c.name + " " + rule)
		}
	}
	action := "-I "
	if c == forwardChain {
		action = "-A " // the rules of the administrator and of the engine decide first
	}
	for _, e := range missing {
		out.WriteString(action + c.name + " " + e.key + " " + e.rest + end)
	}
	return out.String()
}
