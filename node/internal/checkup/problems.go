package checkup

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/notify"
	"github.com/miniswarm/miniswarm/internal/plural"
	"github.com/miniswarm/miniswarm/node/doctor"
	"github.com/miniswarm/miniswarm/raftstore"
)

const checkManagers = "managers"

// onNode begins the key of a problem that a node has found in its own checks.
const onNode = "on/"

// Problems returns the findings that are worth a notification: all failures, and the warnings that have a subject.
// others are further findings about the cluster. reports has those of the nodes that have answered, by id.
func Problems(
	snap *cluster.Snapshot, st raftstore.Status, others []doctor.Finding, reports map[string]doctor.Report, now time.Time,
) notify.Survey {
	var problems []notify.Problem
	seen := map[string]bool{}
	add := func(keyPrefix, textPrefix string, f doctor.Finding) {
		key := keyPrefix + cmp.Or(f.Subject, f.Check)
		if (f.Level == doctor.Failure || f.Level == doctor.Warning && f.Subject != "") && !seen[key] {
			seen[key] = true
			problems = append(problems, notify.Problem{Key: key, Says: textPrefix + f.Says, Cure: f.Cure})
		}
	}
	paused, incomplete := failingServices(snap, now)
	for _, f := range slices.Concat(Nodes(snap), Quorum(st, snap), paused, incomplete, others) {
		add("", "", f)
	}
	// One dead manager is one failure, although every node misses it. So is one dead engine.
	managerMissing := slices.ContainsFunc(st.Members, func(m protocol.Member) bool { return !st.Reachable[m.RaftID] })
	for n := range snap.Nodes() {
		for _, f := range reports[n.ID].Findings {
			if !seen[nodeSubject(n.ID)] && (f.Check != checkManagers || !managerMissing) {
				add(onNode+n.ID+"/", Name(n)+": ", f)
			}
		}
	}
	return notify.Survey{Problems: problems, Unknown: func(key string) bool {
		id, ok := ReportingNode(key)
		_, answered := reports[id]
		n := snap.Node(id)
		return ok && n != nil && (!answered || seen[nodeSubject(id)])
	}}
}

// ReportingNode returns the id of the node whose own checks have found the problem with this key.
func ReportingNode(key string) (id string, ok bool) {
	rest, ok := strings.CutPrefix(key, onNode)
	id, _, _ = strings.Cut(rest, "/")
	return id, ok
}

func nodeSubject(id string) string { return "node/" + id }

// Notifications says where failures are reported. refused is the error of the last post.
func Notifications(snap *cluster.Snapshot, refused error) []doctor.Finding {
	const check = "notifications"
	n := snap.Notifier()
	switch {
	case n == nil:
		return nil
	case refused != nil:
		return []doctor.Finding{doctor.Bad(check, "Make sure that the managers reach the receiver, or set another one: "+
			"'miniswarm update --notify URL'. The messages are sent again.", "%v", refused)}
	}
	return []doctor.Finding{doctor.Good(check, "failures are reported to %s; %s open", notify.Receiver(n.URL),
		plural.Count(len(n.Alerts), "alert"))}
}
