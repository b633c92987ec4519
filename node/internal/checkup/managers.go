package checkup

import (
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/manager/identity"
	"github.com/miniswarm/miniswarm/raftstore"
)

// nodesForThree is the number of nodes from which on a cluster should have three managers.
const nodesForThree = 3

// Quorum checks how many managers respond, and how many more may fail.
func Quorum(st raftstore.Status, snap *cluster.Snapshot) []problems.Finding {
	const check = "quorum"
	var out []problems.Finding
	voters, responsive := 0, 0
	for _, m := range st.Members {
		if m.Learner {
			out = append(out, problems.Warn(check,
				"Wait. If this does not change within minutes, read the log on that manager ("+DaemonLog+").",
				"manager %s is still copying the cluster's data", m.Addr))
			continue
		}
		voters++
		if st.Reachable[m.RaftID] {
			responsive++
			continue
		}
		out = append(out, problems.UnreachableManager(snap, m.NodeID, m.Addr))
	}
	majority := voters/2 + 1
	spare := responsive - majority
	toSpare := "none"
	if spare > 0 {
		toSpare = fmt.Sprint(spare)
	}
	says := fmt.Sprintf("%d of %d managers are reachable; quorum is %d, with %s to spare",
		responsive, voters, majority, toSpare)
	switch nodes := snap.Len(cluster.KindNode); {
	case voters == 1 && nodes >= nodesForThree:
		out = append(out, problems.Warn(check, "Promote two workers: 'miniswarm node promote NODE NODE'.",
			"%d nodes have only one manager: while it is down, the cluster cannot be changed", nodes))
	case voters == 1:
		out = append(out, problems.Pass(check, "one manager: while it is down, the cluster cannot be changed. "+
			"'miniswarm token manager' shows how to add two more"))
	case responsive < voters && spare <= 0:
		out = append(out, problems.Fail(check, "Bring the missing managers back first. "+
			"If one more fails, the cluster cannot be changed.", "%s", says))
	case voters%2 == 0:
		out = append(out, problems.Warn(check,
			"Run 'miniswarm node promote' for a worker, or 'miniswarm node demote' for a manager: "+
				fmt.Sprintf("use an odd number of managers, as %d tolerate no more failures than %d.",
					voters, voters-1),
			"%s", says))
	default:
		out = append(out, problems.Pass(check, "%s", says))
	}
	return out
}

// ExternalCAs checks whether the external CAs respond, and names the nodes whose promotion waits for them. Everything
// else continues without them, so nothing else shows the failure.
func ExternalCAs(probes []identity.Probe, snap *cluster.Snapshot, members []protocol.Member) []problems.Finding {
	const check = "external CA"
	const advice = "Start the CA, and make sure that the managers reach it. " +
		"If it is lost, see docs/certificates.md, External CA."
	var out []problems.Finding
	responding := 0
	for _, p := range probes {
		if p.Err == nil {
			responding++
			out = append(out, problems.Pass(check, "%s answers", p.URL))
		}
	}
	consequence := "another external CA still signs certificates"
	if responding == 0 {
		consequence = "no node can join, renew its certificate or change its role"
		if waiting := waitingForPromotion(snap, members); len(waiting) > 0 {
			consequence += "; the promotion of " + strings.Join(waiting, ", ") + " waits for it"
		}
	}
	for _, p := range probes {
		switch {
		case p.Err == nil:
		case responding > 0:
			out = append(out, problems.Warn(check, advice, "external CA %s is not responding: %v; %s",
				p.URL, p.Err, consequence))
		default:
			out = append(out, problems.Fail(check, advice, "external CA %s is not responding: %v; %s",
				p.URL, p.Err, consequence))
		}
	}
	return out
}

// waitingForPromotion names the nodes that are ready and should be managers, but are not.
func waitingForPromotion(snap *cluster.Snapshot, members []protocol.Member) (names []string) {
	for n := range snap.Nodes() {
		isMember := slices.ContainsFunc(members, func(m protocol.Member) bool { return m.NodeID == n.ID })
		if n.Spec.Role == swarm.NodeRoleManager && n.Status.State == swarm.NodeStateReady && !isMember {
			names = append(names, n.Name())
		}
	}
	slices.Sort(names)
	return names
}
