package checkup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/base/release"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/health/timedcheck"
	"github.com/miniswarm/miniswarm/manager/identity"
)

// rotationTime is how long a rotation may take before it is worth a finding.
const rotationTime = 30 * time.Second

// RootRotation names the nodes that a rotation of the root CA waits for.
func RootRotation(snap *cluster.Snapshot, now time.Time) []problems.Finding {
	const check = "root rotation"
	c := snap.Cluster()
	if c == nil || c.Rotation == nil {
		return nil
	}
	var waiting []string
	for _, id := range identity.Outstanding(snap) {
		n := snap.Node(id)
		waiting = append(waiting, fmt.Sprintf("%s (%s)", problems.Reference(snap, n), n.Status.State))
	}
	slices.Sort(waiting)
	if len(waiting) == 0 {
		return []problems.Finding{problems.Pass(check,
			"in progress: all nodes have renewed their certificates; "+
				"the leader now completes the rotation automatically")}
	}
	if now.Sub(c.UpdatedAt) < rotationTime {
		return []problems.Finding{problems.Pass(check,
			"in progress: %s yet to get a new certificate", humanize.Count(len(waiting), "node"))}
	}
	return []problems.Finding{problems.Warn(check,
		"Start the listed nodes that are down; run 'miniswarm doctor' on the other listed nodes. "+
			"If one is lost: 'miniswarm node rm --force NODE' "+
			"(for a manager, 'miniswarm node demote NODE' first).",
		"the root CA rotation is waiting for %s", strings.Join(waiting, ", "))}
}

// Versions names an upgrade that is half done. mixed has the names of the nodes by version, if they differ.
func Versions(mixed map[string][]string) []problems.Finding {
	if len(mixed) == 0 {
		return nil
	}
	var parts []string
	for _, version := range slices.SortedFunc(maps.Keys(mixed), release.Compare) {
		names := mixed[version]
		if len(names) > 5 {
			names = []string{humanize.Count(len(names), "node")}
		}
		parts = append(parts, version+" on "+strings.Join(names, ", "))
	}
	return []problems.Finding{problems.Warn("versions",
		"Upgrade the older nodes, or new features may be refused: see docs/upgrading.md.",
		"an upgrade is incomplete, so the nodes run different versions: %s", strings.Join(parts, "; "))}
}

// TooOld names the nodes that run a release before the previous one.
func TooOld(snap *cluster.Snapshot) []problems.Finding {
	var old []string
	for n := range snap.Nodes() {
		if n.TooOld() {
			old = append(old, n.Name())
		}
	}
	if len(old) == 0 {
		return nil
	}
	slices.Sort(old)
	return []problems.Finding{problems.Fail("versions", "Upgrade miniswarm there: see docs/upgrading.md.",
		"miniswarm on %s is older than %s: such a node gets no new tasks, and such a manager blocks changes",
		humanize.FirstFew(old, 5), cluster.MinFeatureLevel.MinVersion())}
}

// Unreported is the finding about a node that is ready but sent no report. A wrong clock may be the reason.
func Unreported(n *cluster.Node, clockAhead time.Duration, err error) problems.Finding {
	checkThere := "'miniswarm doctor' on " + n.Name() + "."
	if clockAhead.Abs() >= clockWarning {
		f := Clock(n.Name()+"'s", clockAhead)
		f.Says = fmt.Sprintf("%s, and doctor could not check anything else on that node: %v", f.Says, err)
		f.Cure += " Then run " + checkThere
		return f
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return timedcheck.TimedOut("nodes", "%s is ready, but the request for its report timed out", n.Name())
	}
	return problems.Warn("nodes", "Run "+checkThere, "%s is ready but sent no report: %v", n.Name(), err)
}
