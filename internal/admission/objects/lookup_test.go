package objects

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestNodesOfOneName(t *testing.T) {
	txn := &cluster.Txn{}
	for _, text := range []string{
		"a1 web ready", "a2 web down", "b1 db ready", "b2 db unknown", "b3 db down", "c1 twin ready", "c2 twin ready",
		"d1 lost down",
	} {
		f, n := strings.Fields(text), &cluster.Node{}
		n.ID, n.Description.Hostname, n.Status.State = f[0], f[1], swarm.NodeState(f[2])
		txn.Changes = append(txn.Changes, cluster.CreateOf(n))
	}
	state := cluster.NewState()
	if _, err := state.Apply(txn, 1); err != nil {
		t.Fatal(err)
	}
	const (
		twins  = "node twin is ambiguous (2 matches found): c1 is ready, c2 is ready"
		prefix = "node a is ambiguous (2 matches found): a1 is ready, a2 is down"
	)
	text := func(n *cluster.Node, err error) string {
		if err != nil {
			return err.Error()
		}
		return n.ID
	}
	for _, c := range []struct{ ref, live, dead string }{
		{"web", "a1", "a2"},
		{"db", "b1", "node db is ambiguous (3 matches found): b1 is ready, b2 is unknown, b3 is down"},
		{"twin", twins, twins},
		{"lost", "d1", "d1"},
		{"a1", "a1", "a1"},
		{"a", prefix, prefix},
	} {
		live, dead := text(FindLiveNode(state.Snapshot(), c.ref)), text(FindDeadNode(state.Snapshot(), c.ref))
		if live != c.live || dead != c.dead {
			t.Errorf("%s: got %q and %q, want %q and %q", c.ref, live, dead, c.live, c.dead)
		}
	}
}
