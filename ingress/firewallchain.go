package ingress

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/ingress/plan"
)

// The mesh's chain in the filter table passes a client's packets through DOCKER-USER on the node where its connection
// enters, and accepts whatever that chain does not drop. All other packets of the mesh are the cluster's own traffic
// and skip DOCKER-USER: virtual IPs, the second hop, and replies, which may arrive on the public interface.
//
// FORWARD jumps to the mesh's chain before it jumps to Docker's. So the result does not depend on Docker's own jump to
// DOCKER-USER, which engines before 28 remove briefly for each new network, and engines before 27 lack for IPv6.
var meshChain = iptablesChain{"filter", "MINISWARM"}

// Connection marks, as iptables prints them.
var (
	anyMeshMark = fmt.Sprintf("--mark %#x/%#x", plan.MarkOurs, plan.MarkMask)
	// enteredHereMark matches MarkEntry and MarkProxied, which differ in one bit.
	enteredHereMark = fmt.Sprintf("--mark %#x/%#x", plan.MarkEntry, ^(plan.MarkEntry ^ plan.MarkProxied))
)

var (
	meshJump  = "-m connmark " + anyMeshMark + " -m comment --comment miniswarm -j " + meshChain.name
	meshRules = []string{
		"! -i lo -m connmark " + enteredHereMark + " -m conntrack --ctdir ORIGINAL -j " + dockerUser,
		"-j ACCEPT",
	}
)

// acceptsWholeMesh reports whether a rule lets the mesh bypass DOCKER-USER.
// Stored by 0.6: it added or recommended such a rule, which returns whenever rules that were saved then are restored.
func acceptsWholeMesh(rule string) bool {
	return strings.Replace(rule, " -m comment --comment miniswarm", "", 1) == "-m connmark "+anyMeshMark+" -j ACCEPT"
}

// deleteBypass deletes every copy of such a rule from DOCKER-USER, which works even if iptables cannot list the chain.
func (f *firewall) deleteBypass(ctx context.Context) {
	rule := "-m connmark " + anyMeshMark + " -m comment --comment miniswarm -j ACCEPT"
	args := strings.Fields("-D " + dockerUser + " " + rule)
	for f.iptables(ctx, args...) == nil {
	}
}

func jumpsToMesh(rule string) bool { return target(rule) == meshChain.name }

// ensureChain creates the mesh's chain and the jump to it. One transaction does both and removes the former rules, so
// no packet finds them missing.
func (f *firewall) ensureChain(ctx context.Context, read listing) error {
	list, err := read(forwardChain)
	if err != nil {
		return err
	}
	var changes strings.Builder
	own, _ := read(meshChain) // a chain that cannot be listed is rewritten
	// Versions of iptables print matches differently.
	sameTarget := func(a, b string) bool { return target(a) == target(b) }
	if !slices.EqualFunc(meshChain.rules(own), meshRules, sameTarget) {
		// Declaring DOCKER-USER in the transaction would flush it. Docker uses an existing chain as it is.
		if err := f.iptables(ctx, "-N", dockerUser); err != nil && !chainExists(err) {
			return err
		}
		fmt.Fprintf(&changes, ":%s - [0:0]\n", meshChain.name)
		for _, rule := range meshRules {
			fmt.Fprintf(&changes, "-A %s %s\n", meshChain.name, rule)
		}
	}
	changes.WriteString(f.jumpChanges(forwardChain.rules(list)))
	return f.restore(ctx, meshChain.table, changes.String())
}

// jumpChanges returns the lines for iptables-restore that put the mesh's jump in its place among the rules of FORWARD.
// Rules of other programs that precede Docker's still decide first.
func (f *firewall) jumpChanges(rules []string) string {
	first := slices.IndexFunc(rules, func(rule string) bool {
		return jumpsToMesh(rule) || acceptsWholeMesh(rule) || strings.HasPrefix(target(rule), "DOCKER")
	})
	switch {
	case first < 0 && f.ipv6:
		first = 0 // engines before 27 have no rules for IPv6
	case first < 0:
		first = len(rules) // an engine with the nftables backend has no rules here, but the policy still applies
	case jumpsToMesh(rules[first]) && !slices.ContainsFunc(rules, acceptsWholeMesh):
		return ""
	}
	return jumpDeletions(rules) + fmt.Sprintf("-I %s %d %s\n", forward, first+1, meshJump)
}

// jumpDeletions returns the lines for iptables-restore that delete the mesh's jump and its predecessors from FORWARD.
func jumpDeletions(rules []string) (lines string) {
	for _, rule := range rules {
		if jumpsToMesh(rule) || acceptsWholeMesh(rule) {
			lines += fmt.Sprintf("-D %s %s\n", forward, rule)
		}
	}
	return lines
}

// removeChain reverts ensureChain. No exception may refer to the chain.
func (f *firewall) removeChain(ctx context.Context) error {
	list, err := f.list(ctx, forwardChain)
	if err != nil {
		return ctx.Err() // ensureChain fails in the same way, so it has added nothing
	}
	changes := jumpDeletions(forwardChain.rules(list))
	if _, err := f.list(ctx, meshChain); err == nil {
		changes += fmt.Sprintf("-F %[1]s\n-X %[1]s\n", meshChain.name)
	}
	if err := f.restore(ctx, meshChain.table, changes); err != nil {
		return fmt.Errorf("remove firewall chain %s: %w", meshChain.name, err)
	}
	_ = f.iptables(ctx, "-X", dockerUser) // fails, as it should, while Docker or the administrator uses the chain
	return nil
}
