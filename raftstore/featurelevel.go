package raftstore

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/raftstore/internal/codec"
)

// This file keeps the log readable in a cluster with mixed versions. The cluster's feature level rises only with the
// first transaction that needs it, so a downgrade stays possible until then.

// encodeForAll encodes a transaction so that every manager can apply it, or returns a [*cluster.FeatureLevelError]. If
// txn is the first to need a higher feature level, the returned transaction also raises the level of the cluster.
func encodeForAll(snap *cluster.Snapshot, id codec.ProposalID, txn *cluster.Txn) (*cluster.Txn, []byte, error) {
	data, need, err := codec.EncodeEntryWithFeature(id, txn)
	if err != nil {
		return nil, nil, err
	}
	if need = need.Or(featureOfSpecs(snap, txn)); need.Level <= snap.FeatureLevel() {
		return txn, data, nil
	}
	if err := snap.CheckFeature(need); err != nil {
		return nil, nil, err
	}
	txn = withFeatureLevel(snap, txn, need.Level)
	data, err = codec.EncodeEntry(id, txn)
	return txn, data, err
}

// featureEven is the scheduling strategy "even". An older leader would use "spread" instead, and refuse every change of
// the cluster's settings.
var featureEven = cluster.Feature{Level: 3, Name: "the strategy even"}

func isEven(c *cluster.Cluster) bool {
	return c != nil && settings.Strategy.Text(c.Spec.Labels) == "even"
}

// featureWildcardGrant keeps out older managers, which would ignore all domains of such a grant.
var featureWildcardGrant = cluster.Feature{Level: 8, Name: "a grant with a wildcard domain"}

func hasWildcard(g cluster.Grant) bool { return slices.ContainsFunc(g.Domains, domain.IsWildcard) }

func hasDNSProvider(c *cluster.Cluster) bool {
	return c != nil && settings.ACMEDNS.Text(c.Spec.Labels) != ""
}

func deploysDomain(r *cluster.Release) bool {
	if r == nil || r.State != cluster.ReleaseDeploying && r.State != cluster.ReleaseRollingOut {
		return false
	}
	return slices.ContainsFunc(r.Services, func(s swarm.ServiceSpec) bool { return cluster.HasDomain(s.Labels) })
}

// featureOfSpecs returns the newest feature that txn brings into the spec of the cluster or a service. A feature that
// the spec had before does not count: an older leader may have stored it, and refusing now would stop the orchestrator.
func featureOfSpecs(snap *cluster.Snapshot, txn *cluster.Txn) (newest cluster.Feature) {
	for i := range txn.Changes {
		if c, _ := txn.Changes[i].Object.(*cluster.Cluster); isEven(c) && !isEven(snap.Cluster()) {
			newest = newest.Or(featureEven)
		}
		if c, _ := txn.Changes[i].Object.(*cluster.Cluster); c != nil && slices.ContainsFunc(c.Grants, hasWildcard) {
			newest = newest.Or(featureWildcardGrant)
		}
		if c, _ := txn.Changes[i].Object.(*cluster.Cluster); hasDNSProvider(c) && !hasDNSProvider(snap.Cluster()) {
			newest = newest.Or(cluster.FeatureDNSChallenge)
		}
		// After a deployment, the leader records the HTTP status of its domains in the background, but only if the level
		// already allows that. So the deployment raises it.
		r, _ := txn.Changes[i].Object.(*cluster.Release)
		if deploysDomain(r) && snap.CheckFeature(cluster.FeatureDomainStatus) == nil {
			newest = newest.Or(cluster.FeatureDomainStatus)
		}
		if alwaysEncrypts(txn.Changes[i].Node) && snap.CheckFeature(cluster.FeaturePublicEncryption) == nil {
			newest = newest.Or(cluster.FeaturePublicEncryption)
		}
		svc, ok := txn.Changes[i].Object.(*cluster.Service)
		if !ok {
			continue
		}
		f := cluster.FeatureOf(&svc.Spec)
		if f.Level == 0 {
			continue
		}
		// Once all managers know the access restriction that an older leader has stored, raise the level, so that no
		// manager can be downgraded to a version that ignores the restriction.
		if cluster.HasGuardedDomain(svc.Spec.Labels) && snap.CheckFeature(f) == nil {
			newest = newest.Or(f)
		}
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
			next.FeatureLevel, next.PastLevel2 = level, level > 2
			raised.Changes[i].Object = &next
		}
	}
	return &raised
}
