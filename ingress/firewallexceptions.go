package ingress

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/ingress/nft"
	"github.com/miniswarm/miniswarm/ingress/plan"
)

// exception is an iptables rule that the mesh adds to a chain of Docker or the administrator, usually at the top, to
// accept packets which other rules may drop. Its comment identifies it as the mesh's.
type exception struct {
	chain iptablesChain
	// key is how the rule begins when iptables prints it. Versions of iptables print the rest differently.
	key, rest string
	target    string
}

const (
	accept = "ACCEPT"
	// exceptionComment precedes the target of every exception.
	exceptionComment = " -m comment --comment miniswarm-managed -j "
)

// exceptions returns the exceptions for a node with that ingress subnet, which may be invalid. They open no port to
// other machines: that is the administrator's decision.
func exceptions(ingress netip.Prefix) []exception {
	// Docker's own DNS server is inside the container, so no firewall that was written for Docker allows this one.
	const toDNSServer = "--dport 53 -m addrtype --dst-type LOCAL --limit-iface-in"
	fromContainers := "-i " + plan.BridgeName("") + "+"
	all := []exception{
		{inputChain, fromContainers + " -p udp", toDNSServer, accept},
		{inputChain, fromContainers + " -p tcp", toDNSServer, accept},
	}
	if !ingress.IsValid() {
		return all
	}
	toIngress := "-d " + ingress.String()
	return append(all,
		// 'miniswarm doctor' pings the other nodes on the ingress network.
		exception{inputChain, toIngress + " -p icmp", "", accept},
		// Engines from 28.2 on drop packets from other nodes to replicas here, if an older engine has made the network.
		// The mesh's own table still admits only connections of published ports.
		exception{rawChain, toIngress, "", accept})
}

// setExceptions adds the exceptions that are missing, and removes all others.
func (f *firewall) setExceptions(ctx context.Context, read listing, want []exception) error {
	var errs []error
	for _, c := range f.chains() {
		list, err := read(c)
		if err != nil && c == dockerUserChain {
			f.deleteBypass(ctx)
		}
		if err != nil {
			continue // the kernel lacks the table, or nft has written rules into it that iptables cannot handle
		}
		changes := c.changes(list, want)
		if c == dockerUserChain && changes == "" {
			changes = f.order.changes(c.rules(list), time.Now())
		}
		errs = append(errs, f.restore(ctx, c.table, changes))
	}
	return errors.Join(errs...)
}

// removeEmptyChains removes the built-in chains that existed only for the mesh's rules.
func (f *firewall) removeEmptyChains(ctx context.Context) (err error) {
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

// changes returns the lines for iptables-restore that give the chain its wanted exceptions. list is the output of
// iptables -S.
func (c iptablesChain) changes(list string, want []exception) string {
	missing := slices.DeleteFunc(slices.Clone(want), func(e exception) bool { return e.chain != c })
	var out strings.Builder
	for _, rule := range c.rules(list) {
		i := slices.IndexFunc(missing, func(e exception) bool {
			return strings.HasPrefix(rule, e.key+" ") && strings.HasSuffix(rule, exceptionComment+e.target)
		})
		switch {
		case i >= 0:
			missing = slices.Delete(missing, i, i+1)
		case strings.Contains(rule, exceptionComment), c == dockerUserChain && acceptsWholeMesh(rule):
			out.WriteString("-D " + c.name + " " + rule + "\n")
		}
	}
	action := "-I "
	if c == forwardChain {
		action = "-A " // the rules of the administrator and of the engine decide first
	}
	for _, e := range missing {
		out.WriteString(action + c.name + " " + e.key + " " + e.rest + exceptionComment + e.target + "\n")
	}
	return out.String()
}
