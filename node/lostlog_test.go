package node

import (
	"os"
	"slices"
	"testing"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
	"github.com/miniswarm/miniswarm/manager/backup"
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
	wait.For(t, "the manager runs again", func() bool { return n.manager() != nil })
	after := n.manager().store.Status().RaftID
	if after == before {
		t.Fatalf("the manager has an empty log under its old raft id %x", before)
	}
	wait.For(t, "the new member votes", func() bool {
		return slices.ContainsFunc(c.leader().manager().store.Members(),
			func(m protocol.Member) bool { return m.RaftID == after && !m.Learner })
	})
	c.awaitVoters(3)
	c.write("afterwards")
	if n.current().lostLog.Load() {
		t.Error("the new member still reports a lost log")
	}
}

func TestOnlyManagerWithoutItsLogSaysSo(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, 0)
	dir := c.nodes[0].current().raftDir()
	c.stop(0)
	must(t, os.RemoveAll(dir))

	n := c.restart(0)
	wait.For(t, "the node starts", func() bool { return n.current() != nil })
	state, failed := n.localState()
	if f := checkState(state, failed, n.current()); f.Cure != hintLostLog {
		t.Errorf("doctor finds %+v", f)
	}
	if _, err := n.Recover(t.Context(), backup.RecoverRequest{}, nil); errorWith(err, logIsLost) == nil {
		t.Errorf("recovery from the disk: %v", err)
	}
	if err := n.Leave(t.Context(), false); errorWith(err, logIsLost) == nil {
		t.Fatalf("leave without force: %v", err)
	}
	must(t, n.Leave(t.Context(), true))
}
