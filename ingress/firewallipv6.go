package ingress

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"strings"

	"github.com/miniswarm/miniswarm/ingress/nft"
	"github.com/miniswarm/miniswarm/ingress/plan"
)

// This file has what the mesh's rules in ip6tables need beyond those in iptables. An exception is a rule that the mesh
// adds to a chain that it does not own (firewallexceptions.go). MarkEntry marks connections that this node has
// translated to a replica, and MarkProxied those that the daemon's IPv6-to-IPv4 proxy serves.

// chains returns the chains that the mesh adds rules to but does not own.
func (f *firewall) chains() []iptablesChain {
	if f.ipv6 {
		return []iptablesChain{dockerUserChain, inputChain, forwardChain, outputChain}
	}
	return []iptablesChain{dockerUserChain, inputChain, forwardChain, rawChain}
}

// exceptions returns the exceptions of the firewall's address family.
func (f *firewall) exceptions(ingress netip.Prefix) []exception {
	if !f.ipv6 {
		return exceptions(ingress)
	}
	bridges := plan.BridgeName("") + "+"
	return []exception{
		{inputChain, "-i " + bridges, "-p 58", accept}, // ICMPv6, which has the job of ARP
		{outputChain, "-o " + bridges, "-p 58", accept},
		// Clients of localhost try ::1 first, also where the firewall allows IPv6 on the loopback device only.
		{inputChain, fmt.Sprintf("-m connmark --mark %#x", plan.MarkEntry), "-m conntrack --ctdir REPLY", accept},
		// DOCKER-USER decides whether a published port is open, also if the proxy serves it.
		{inputChain, fmt.Sprintf("-m connmark --mark %#x", plan.MarkProxied), "", meshChain.name},
		// Engines before 27 have no rules for IPv6. The mesh's own table keeps the networks apart.
		{forwardChain, "-i " + bridges, "", accept},
		{forwardChain, "-o " + bridges, "", accept},
	}
}

// engineExceptions exempts the bridges of an engine with the nftables backend from the policy that closeForwarding has
// set. Such an engine accepts and drops their packets in its own table, and accepting there overrules no other table.
func (f *firewall) engineExceptions(read listing) (all []exception, err error) {
	if list, _ := read(forwardChain); !f.ipv6 || !strings.Contains(list, policyComment) {
		return nil, nil
	}
	bridges, err := nft.EngineBridges6()
	for _, name := range bridges {
		if !strings.HasPrefix(name, plan.BridgeName("")) {
			all = append(all,
				exception{forwardChain, "-i " + name, "", accept}, exception{forwardChain, "-o " + name, "", accept})
		}
	}
	return all, err
}

// policyComment marks the rule which records that the mesh has set the policy of FORWARD.
const policyComment = "miniswarm-policy"

// closeForwarding sets the policy of FORWARD to DROP, as Docker does when it turns forwarding on. The machine would
// otherwise become a router. It does so once: the administrator may change the policy again.
func (f *firewall) closeForwarding(ctx context.Context) error {
	list, err := f.list(ctx, forwardChain)
	if err != nil || strings.Contains(list, policyComment) || strings.Contains(list, "-P "+forward+" DROP") {
		return err
	}
	if err := f.iptables(ctx, "-P", forward, "DROP"); err != nil {
		return err
	}
	record := []string{"-A", forward, "-m", "comment", "--comment", policyComment}
	// With br_netfilter, the policy would also stop packets within a bridge, such as those of virtual machines.
	if _, err := os.Stat("/proc/sys/net/bridge"); err == nil &&
		f.iptables(ctx, append(record, "-m", "physdev", "--physdev-is-bridged", "-j", "ACCEPT")...) == nil {
		return nil
	}
	return f.iptables(ctx, record...)
}

// policyRule returns the rule that closeForwarding has added, beginning with its chain, or nil.
func (f *firewall) policyRule(ctx context.Context) []string {
	list, _ := f.list(ctx, forwardChain)
	for line := range strings.Lines(list) {
		if strings.Contains(line, policyComment) {
			return strings.Fields(strings.ReplaceAll(line, `"`, ""))[1:]
		}
	}
	return nil
}

// restorePolicy reverts closeForwarding.
func (f *firewall) restorePolicy(ctx context.Context) error {
	rule := f.policyRule(ctx)
	if rule == nil {
		return nil
	}
	if err := f.iptables(ctx, "-P", forward, "ACCEPT"); err != nil {
		return err
	}
	return f.iptables(ctx, append([]string{"-D"}, rule...)...)
}

var noSourceCheck = regexp.MustCompile(`(?mi)^\s*IPv6_rpfilter\s*=\s*(no|false|loose)`)

// firewalldChecksSources reports whether firewalld would drop packets that peers send with a client's address.
func firewalldChecksSources() bool {
	conf, _ := os.ReadFile("/etc/firewalld/firewalld.conf")
	return !noSourceCheck.Match(conf)
}
