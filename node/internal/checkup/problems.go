package checkup

import (
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/health/notify"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/raftstore"
)

// This file turns the findings of 'miniswarm doctor' into the cluster's list of current problems, from which the leader
// sends alerts to a webhook. A finding's subject is the stable key of a problem, such as "node/ID". Says is its
// message, and Cure its hint.

const (
	checkManagers      = "managers"
	checkNotifications = "notifications"
)

// onNode begins the subject of a problem that a node has found in its own checks.
const onNode = "on/"

// Problems returns the list of what is wrong, from the findings about the cluster and the reports of the nodes that
// have responded, by id.
func Problems(
	snap *cluster.Snapshot, st raftstore.Status, findings []problems.Finding, reports map[string]problems.Report,
) []problems.Finding {
	list := problems.List(findings)
	// One dead manager is one failure, although every node misses it. So is one dead engine.
	managerMissing := slices.ContainsFunc(st.Members, func(m protocol.Member) bool { return !st.Reachable[m.RaftID] })
	var ofNodes []problems.Finding
	for n := range snap.Nodes() {
		for _, f := range problems.List(reports[n.ID].Findings) {
			if !hasSubject(list, problems.NodeSubject(n.ID)) && (f.Check != checkManagers || !managerMissing) {
				f.Says = n.Name() + ": " + f.Says
				ofNodes = append(ofNodes, f.About(onNode+n.ID+"/"+f.Subject).At(n.ID))
			}
		}
	}
	return append(list, ofNodes...)
}

func hasSubject(list []problems.Finding, subject string) bool {
	return slices.ContainsFunc(list, func(f problems.Finding) bool { return f.Subject == subject })
}

// Survey converts the list of [Problems] into the input of alerting: the current problems, and the keys whose state is
// unknown. An unknown key neither opens nor resolves an alert. That applies to informational findings, to the subjects
// in unknown, and to those of a node that has not responded or not finished its checks.
func Survey(
	snap *cluster.Snapshot, list []problems.Finding, unknown []string, reports map[string]problems.Report,
) (s notify.Survey) {
	for _, f := range list {
		if f.Level != problems.Ok && f.Check != checkNotifications {
			s.Problems = append(s.Problems, notify.Problem{Key: f.Subject, Says: f.Says, Cure: f.Cure})
		}
	}
	s.Unknown = func(key string) bool {
		if id, ok := ReportingNode(key); ok {
			report, responded := reports[id]
			complete := responded && !slices.ContainsFunc(report.Findings, func(f problems.Finding) bool { return f.TimedOut })
			return snap.Node(id) != nil && (!complete || hasSubject(list, problems.NodeSubject(id)))
		}
		return slices.Contains(unknown, key) || hasSubject(list, key)
	}
	return s
}

// ReportingNode returns the id of the node whose own checks have found the problem with this key.
func ReportingNode(key string) (id string, ok bool) {
	rest, ok := strings.CutPrefix(key, onNode)
	id, _, _ = strings.Cut(rest, "/")
	return id, ok
}

// Notifications says where failures are reported. refused is the error of a webhook request that will be retried.
func Notifications(snap *cluster.Snapshot, refused error) []problems.Finding {
	const check = checkNotifications
	n := snap.Notifier()
	switch {
	case n == nil:
		return nil
	case refused != nil:
		return []problems.Finding{problems.Warn(check, "Make sure that the managers can reach the webhook, "+
			"or set another one: 'miniswarm update --notify URL'. Notifications are retried.",
			"%v", refused).About(check)}
	}
	return []problems.Finding{problems.Pass(check, "failures are reported to %s; %s open", notify.Receiver(n.URL),
		humanize.Count(len(n.Alerts), "alert"))}
}
