package releases

import (
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
)

// This file handles concurrent deployments of a stack: the one that began last overtakes the others.

// Fenced returns a function that builds the same transactions as build, but only while a release is the newest of its
// stack. They fail if another release begins before they are committed. So a command that is killed leaves no stale
// lock.
func Fenced(
	id string, build func(*cluster.Snapshot) (*cluster.Txn, error),
) func(*cluster.Snapshot) (*cluster.Txn, error) {
	return func(snap *cluster.Snapshot) (*cluster.Txn, error) {
		if err := checkNewest(snap, id); err != nil {
			return nil, err
		}
		txn, err := build(snap)
		if txn != nil {
			txn.Guards = append(slices.Clip(txn.Guards), cluster.Guard{Kind: cluster.KindRelease, Index: snap.Index()})
		}
		return txn, err
	}
}

func checkNewest(snap *cluster.Snapshot, id string) error {
	own, ok := snap.Object(cluster.KindRelease, id).(*cluster.Release)
	if !ok { // the history forgets a release that ends before it has changed anything
		return apierror.Overtaken.Mark(apierror.Conflict("the cluster has ended this deployment, "+
			"because another one has started, or because this one was unresponsive for %.0f seconds",
			abandonedAfter.Seconds()))
	}
	for r := range snap.Releases() {
		if r.Stack == own.Stack && r.Number > own.Number {
			return apierror.Overtaken.Mark(apierror.Conflict(
				"release %d of stack %s was overtaken by release %d", own.Number, own.Stack, r.Number))
		}
	}
	return nil
}
