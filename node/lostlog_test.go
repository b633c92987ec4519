package node

import (
	"os"
	"slices"
	"testing"

	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// A voter without its log may vote twice in a term, or for a candidate that lacks committed entries. So it must not
// return under its old raft id.
func TestManagerWithoutItsLogReturnsAsANewMember(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, 0)
	i := 1 // it has joined, so state.json has its raft id
	before := c.nodes[i].manager().store.Status().RaftID
	dir := c.nodes[i].current().raftDir()
	c.stop(i)
	must(t, os.RemoveAll(dir))

	n := c.restart(i)
	waitFor(t, "the manager runs again", func() bool { return n.manager() != nil })
	after := n.manager().store.Status().RaftID
	if after == before {
		t.Fatalf("the manager has an empty log under its old raft id %x", before)
	}
	waitFor(t, "the new member votes", func() bool {
		return slices.ContainsFunc(c.leader().manager().store.Members(),
			func(m protocol.Member) bool { return m.RaftID == after && !m.Learner })
	})
	c.awaitVoters(3)
	c.write("afterwards")
}
