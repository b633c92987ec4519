// Package problems detects a cluster's problems, such as unreachable nodes, crash loops and failed updates. Doctor,
// top, the web UI and alerts all show this one list.
//
// This package finds what the stored state shows, so it also works for a recording or without a leader. The leader adds
// what only it knows, in package node/internal/checkup, and serves the whole list.
package problems

import (
	"cmp"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/volume/volumelist"
)

// List returns the findings that say that something is wrong now: all failures, and the warnings and notes that have a
// subject. A subject is the key that identifies a problem, such as "node/ID"; a warning without one is only advice. A
// note is an Ok finding that is Notable. Of the failures and warnings with one subject, only the first is listed.
func List(findings ...[]Finding) (list []Finding) {
	seen := map[string]bool{}
	for _, f := range slices.Concat(findings...) {
		if f.Level != Failure && (f.Subject == "" || f.Level == Ok && !f.Notable) {
			continue
		}
		if f.Subject = cmp.Or(f.Subject, f.Check); !seen[f.Subject] {
			seen[f.Subject], list = f.Level != Ok, append(list, f)
		}
	}
	return list
}

// Stored returns the part of the list that needs no leader, causes before their effects.
func Stored(snap *cluster.Snapshot, managers []simulate.Manager, now time.Time) []Finding {
	var leader, unreachable []Finding
	if len(managers) > 0 && !slices.ContainsFunc(managers, func(m simulate.Manager) bool { return m.Leader }) {
		leader = append(leader, Fail("leader",
			"Start managers until more than half of them are running and can reach each other.",
			"the cluster has no leader: replicas keep running, but nothing is repaired"))
	}
	for _, m := range managers {
		if !m.Reachable {
			unreachable = append(unreachable, UnreachableManager(snap, m.NodeID, "its cluster port"))
		}
	}
	volumes := &volumelist.List{}
	if snap.Len(cluster.KindVolume) > 0 {
		volumes = volumelist.Of(snap, now)
	}
	return List(leader, Nodes(snap), unreachable, Services(snap, now), MissingVolumes(snap, volumes),
		StaleCopies(volumes), Backup(snap, false, now))
}

// Shortage returns the finding about something that has run out. It is a note, because a peak is not a failure.
func Shortage(p usage.Problem) Finding {
	f := Note("load", "%s", p.Text).About("load/" + p.Code)
	f.Cure = p.Advice
	return f
}
