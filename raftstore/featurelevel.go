package raftstore

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/raftstore/internal/codec"
)

// This file keeps the log readable in a cluster with mixed versions. Beyond [cluster.MinFeatureLevel], the cluster's
// level rises only with the first transaction that needs it, so a downgrade stays possible until then.

// encodeForAll encodes a transaction so that every manager can apply it, or returns a [*cluster.FeatureLevelError]. If
// txn is the first to need a higher feature level, the returned transaction also raises the level of the cluster.
func encodeForAll(snap *cluster.Snapshot, id codec.ProposalID, txn *cluster.Txn) (*cluster.Txn, []byte, error) {
	data, need, err := codec.EncodeEntryWithFeature(id, txn)
	if err != nil {
		return nil, nil, err
	}
	// Every release can read changes of nodes. They let an old manager report its upgrade, or be demoted.
	level := snap.FeatureLevel()
	if snap.Cluster() != nil && slices.ContainsFunc(txn.Changes, isNotOfNode) {
		if err := snap.CheckMinFeatureLevel(); err != nil {
			return nil, nil, err
		}
		level = max(level, cluster.MinFeatureLevel)
	}
	need = need.Or(featureOfSpecs(snap, txn))
	if err := snap.CheckFeature(need); err != nil {
		return nil, nil, err
	}
	if level = max(level, need.Level); level == snap.FeatureLevel() {
		return txn, data, nil
	}
	txn = withFeatureLevel(snap, txn, level)
	data, err = codec.EncodeEntry(id, txn)
	return txn, data, err
}

func isNotOfNode(c cluster.Change) bool { return c.Kind != cluster.KindNode }

// featureOfSpecs returns the newest feature that txn brings into a service's spec or a node's description. A feature
// that the spec had before does not count: an older leader may have stored it, and refusing now would stop the
// orchestrator.
func featureOfSpecs(snap *cluster.Snapshot, txn *cluster.Txn) (newest cluster.Feature) {
	for i := range txn.Changes {
		if alwaysEncrypts(txn.Changes[i].Node) && snap.CheckFeature(cluster.FeaturePublicEncryption) == nil {
			newest = newest.Or(cluster.FeaturePublicEncryption)
		}
		svc, ok := txn.Changes[i].Object.(*cluster.Service)
		if !ok {
			continue
		}
		f := cluster.FeatureOf(&svc.Spec)
		if old := snap.Service(svc.ID); old != nil && (cluster.FeatureOf(&old.Spec).Level >= f.Level ||
			old.PreviousSpec != nil && cluster.FeatureOf(old.PreviousSpec).Level >= f.Level) {
			continue
		}
		newest = newest.Or(f)
	}
	return newest
}

// alwaysEncrypts reports whether a patch describes a node that never sends plain text. p may be nil.
func alwaysEncrypts(p *cluster.NodePatch) bool {
	if p == nil || p.Description == nil {
		return false
	}
	n := cluster.Node{Node: swarm.Node{Description: *p.Description}}
	return n.WireGuard().Policy == cluster.EncryptAlways
}

// withFeatureLevel returns a copy of txn that also sets the cluster's level. It is refused if a node has changed since
// snap, because that node may have become a manager.
func withFeatureLevel(snap *cluster.Snapshot, txn *cluster.Txn, level cluster.FeatureLevel) *cluster.Txn {
	raised := *txn
	raised.Guards = append(slices.Clip(txn.Guards), cluster.Guard{Kind: cluster.KindNode, Index: snap.Index()})
	raised.Changes = slices.Clone(txn.Changes)
	writesCluster := func(c cluster.Change) bool { return c.Kind == cluster.KindCluster && c.Object != nil }
	if c := snap.Cluster(); c != nil && !slices.ContainsFunc(raised.Changes, writesCluster) {
		raised.Changes = append(raised.Changes, cluster.UpdateOf(c))
	}
	for i, change := range raised.Changes {
		if writesCluster(change) {
			next := *change.Object.(*cluster.Cluster)
			next.FeatureLevel, next.PastLevel2 = level, true
			raised.Changes[i].Object = &next
		}
	}
	return &raised
}
