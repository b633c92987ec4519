package ingress

import (
	"context"
	"slices"

	"github.com/miniswarm/miniswarm/ingress/nft"
	"github.com/miniswarm/miniswarm/ingress/overlay"
	"github.com/miniswarm/miniswarm/ingress/plan"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
)

// repairs records drift for the log and the statistics: the differences between the kernel and the plan (the desired
// state) of one address family that another program has caused. Most differences are the mesh's own: the plan has
// changed, or the last attempt has failed.
type repairs struct {
	family string // as the nft command names it
	// complete is set if the kernel had the whole last plan, and the engine has made no bridge since.
	complete bool
	// lost names what was missing or changed, until it is reported.
	lost []string
}

// checkObjects records the objects that are in both plans, last and next, but missing from the kernel's state, have.
func (r *repairs) checkObjects(ctx context.Context, k *overlay.Kernel, last, next, have plan.State) {
	if !r.complete {
		return
	}
	lost := plan.Lost(last, next, have)
	// The engine removes a bridge with everything on it when a task needs its addresses for another network.
	if len(lost) == 0 || slices.ContainsFunc(last.Table.Bridges, func(name string) bool { return !k.Has(name) }) {
		return
	}
	// The kernel may leave entries out of a list while containers come and go.
	again, err := k.Read(ctx, next)
	if err != nil {
		return
	}
	still := map[string]bool{}
	for _, name := range plan.Lost(last, next, again) {
		still[name] = true
	}
	r.lost = append(r.lost, slices.DeleteFunc(lost, func(name string) bool { return !still[name] })...)
}

// checkTable records the nftables table, which had to be changed, unless its plan has changed.
func (r *repairs) checkTable(last, next plan.Table) {
	if r.complete && plan.CompareTables(last, next).Empty() {
		r.lost = append(r.lost, "the rules of nftables table "+r.family+" "+nft.TableName)
	}
}

// take returns what was lost, and forgets it.
func (r *repairs) take() (lost []string) {
	lost, r.lost = r.lost, nil
	return lost
}

// reportRepairs logs and counts what other programs have changed, if anything: what was recorded, and more.
func (m *Mesh) reportRepairs(more ...string) {
	lost := slices.Concat(more, m.repairs.take(), m.ipv6.repairs.take())
	if len(lost) == 0 {
		return
	}
	const named = 4
	what := humanize.FirstFew(lost, named)
	m.stats.repaired(what)
	m.log.Warn("undid another program's network changes", "changed", what,
		"todo", "run 'miniswarm doctor', which shows whether Docker's own rules are gone too; "+
			"if this repeats, find that program, such as a network manager or a firewall; "+
			"'ip monitor' and 'nft monitor' show changes")
}
