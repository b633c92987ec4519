package raftstore

import (
	"errors"
	"slices"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/raftstore/internal/codec"
)

func nodeOfLevel(name string, role swarm.NodeRole, level cluster.FeatureLevel) *cluster.Node {
	n := &cluster.Node{Role: role}
	n.ID, n.Spec.Role = "id-"+name, role
	n.Description = cluster.WithFeatureLevel(swarm.NodeDescription{Hostname: name}, level)
	n.Description.Engine.EngineVersion = "28.5.0"
	return n
}

// stateOf returns a cluster of the base level with these nodes.
func stateOf(t *testing.T, nodes ...*cluster.Node) *cluster.State {
	t.Helper()
	c := &cluster.Cluster{}
	c.ID, c.Spec.Name = "c", cluster.ClusterName
	txn := &cluster.Txn{Changes: []cluster.Change{cluster.CreateOf(c)}}
	for _, n := range nodes {
		txn.Changes = append(txn.Changes, cluster.CreateOf(n))
	}
	s := cluster.NewState()
	if _, err := s.Apply(txn, 1); err != nil {
		t.Fatal(err)
	}
	return s
}

// commit encodes and applies a change, and returns the managers that block it.
func commit(t *testing.T, s *cluster.State, change cluster.Change) (blocking []string) {
	t.Helper()
	txn, _, err := encodeForAll(s.Snapshot(), codec.ProposalID{}, &cluster.Txn{Changes: []cluster.Change{change}})
	if refusal, refused := errors.AsType[*cluster.FeatureLevelError](err); refused {
		return refusal.Nodes
	}
	if err == nil {
		_, err = s.Apply(txn, s.Snapshot().Index()+1)
	}
	if err != nil {
		t.Fatal(err)
	}
	return nil
}

func TestChangesWaitForEveryManager(t *testing.T) {
	const manager, worker = swarm.NodeRoleManager, swarm.NodeRoleWorker
	plain, newField, newLabel := &cluster.Service{}, &cluster.Service{CountInFile: true}, &cluster.Service{}
	newLabel.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{
		Labels: map[string]string{cluster.LabelDomainname: "a"},
	}
	for svc, needs := range map[*cluster.Service]cluster.FeatureLevel{
		plain: cluster.MinFeatureLevel, newField: cluster.CurrentFeatureLevel, newLabel: cluster.CurrentFeatureLevel,
	} {
		svc.ID, svc.Spec.Name = "id", "web"
		promoted, demoted := nodeOfLevel("b", worker, needs-1), nodeOfLevel("b", worker, needs-1)
		promoted.Spec.Role, demoted.RaftID = manager, 7
		for name, c := range map[string]struct {
			other  *cluster.Node
			blocks bool
		}{
			"new manager":      {nodeOfLevel("b", manager, needs), false},
			"old worker":       {nodeOfLevel("b", worker, 1), false},
			"old manager":      {nodeOfLevel("b", manager, needs-1), true},
			"first release":    {nodeOfLevel("b", manager, 1), true},
			"old and promoted": {promoted, true},
			"old and demoted":  {demoted, true},
		} {
			s := stateOf(t, nodeOfLevel("a", manager, cluster.CurrentFeatureLevel), c.other)
			blocking, level := commit(t, s, cluster.CreateOf(svc)), s.Snapshot().FeatureLevel()
			refused := slices.Equal(blocking, []string{"b"}) && level == cluster.BaseFeatureLevel
			if stored := blocking == nil && level == needs; c.blocks && !refused || !c.blocks && !stored {
				t.Errorf("%s, for level %d: blocked by %v, and the level is %d", name, needs, blocking, level)
			}
		}
	}
}

func TestAnOldManagerCanReportItsUpgrade(t *testing.T) {
	s := stateOf(t, nodeOfLevel("a", swarm.NodeRoleManager, 6))
	upgraded := nodeOfLevel("a", swarm.NodeRoleManager, cluster.CurrentFeatureLevel)
	if commit(t, s, createConfig("x", 1).Changes[0]) == nil {
		t.Fatal("the old manager blocks nothing")
	}
	if commit(t, s, cluster.PatchNode(upgraded.ID, cluster.NodePatch{Description: &upgraded.Description})) != nil {
		t.Fatal("the old manager blocks its own report")
	}
	blocking := commit(t, s, createConfig("x", 1).Changes[0])
	snap := s.Snapshot()
	if blocking != nil || snap.FeatureLevel() != cluster.MinFeatureLevel || !snap.Cluster().PastLevel2 {
		t.Errorf("blocked by %v, and the cluster is %+v", blocking, snap.Cluster())
	}
}

func TestTheLevelRisesWithTheChangeThatNeedsIt(t *testing.T) {
	s := stateOf(t, nodeOfLevel("a", swarm.NodeRoleManager, 2))
	old := nodeOfLevel("b", swarm.NodeRoleManager, 1)
	raise := withFeatureLevel(s.Snapshot(), createConfig("x", 1), 2)
	if _, err := s.Apply(&cluster.Txn{Changes: []cluster.Change{cluster.CreateOf(old)}}, 2); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Apply(raise, 3); !cluster.Retryable(err) || s.Snapshot().FeatureLevel() != 1 {
		t.Fatalf("a manager joined in between, and the level became %d (%v)", s.Snapshot().FeatureLevel(), err)
	}
	if err := s.Snapshot().CheckManager(old, 0); err != nil {
		t.Errorf("a cluster of the base level refuses an old manager: %v", err)
	}
	if _, err := s.Apply(withFeatureLevel(s.Snapshot(), createConfig("x", 1), 2), 4); err != nil {
		t.Fatal(err)
	}
	if snap := s.Snapshot(); snap.FeatureLevel() != 2 || snap.Config("x") == nil || snap.CheckManager(old, 0) == nil {
		t.Errorf("level %d, config %v, an old manager gets %v", snap.FeatureLevel(), snap.Config("x"),
			snap.CheckManager(old, 0))
	}
}
