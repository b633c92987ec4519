package node

import (
	"math"
	"os"
	"path/filepath"
	"testing"

	"github.com/docker/docker/api/types/swarm"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/miniswarm/miniswarm/internal/testkit/need"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
	"github.com/miniswarm/miniswarm/raftstore"
)

// outdate sends a follower the heartbeat of a leader to which it has acknowledged more than it has. With a really
// restored disk, as in test/e2e, the outcome depends on whether the leader changes meanwhile.
func outdate(t *testing.T, follower, leader *Node) {
	t.Helper()
	store := follower.manager().store
	must(t, store.Receive(&raftpb.Message{
		Type: raftpb.MsgHeartbeat.Enum(), Term: new(uint64(math.MaxUint32)), Commit: new(uint64(math.MaxUint32)),
		From: new(leader.manager().store.Status().RaftID), To: new(store.Status().RaftID),
	}))
	wait.For(t, "the manager stops", func() bool {
		lm := follower.manager()
		return lm == nil || lm.store != store
	})
}

// awaitCaughtUp makes a change, and returns the raft id under which a manager has received it.
func (c *testCluster) awaitCaughtUp(n *Node, name string) uint64 {
	c.t.Helper()
	c.write(name)
	wait.For(c.t, "the manager has "+name, func() bool {
		lm := n.manager()
		return lm != nil && lm.store.Snapshot().Config(name) != nil
	})
	c.awaitVoters(len(c.nodes))
	return n.manager().store.Status().RaftID
}

func TestManagerWithAnOutdatedLogReturnsAsANewMember(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, 0)
	c.setUnlockKey(keyA)
	i := c.follower()
	n := c.nodes[i]
	awaitSealed(t, n, keyA)
	first, dir := c.awaitCaughtUp(n, "before"), n.current().raftDir()
	stateFile := filepath.Join(n.cfg.StateDir, "state.json")
	state, err := os.ReadFile(stateFile)
	must(t, err)

	outdate(t, n, c.leader())
	second := c.awaitCaughtUp(n, "replaced")
	if second == first || !raftstore.Exists(dir+".former") {
		t.Fatalf("member %x became %x; its log is kept: %t", first, second, raftstore.Exists(dir+".former"))
	}

	// The old member returns, as after a second restore, or a crash just after the leader has replaced it.
	c.stop(i)
	must(t, os.RemoveAll(dir))
	must(t, os.CopyFS(dir, os.DirFS(dir+".former")))
	must(t, os.WriteFile(stateFile, state, 0o600))
	n = c.restart(i)
	awaitState(t, n, swarm.LocalNodeStateLocked)
	must(t, n.Unlock(t.Context(), keyA.Text()))
	if third := c.awaitCaughtUp(n, "again"); third == first || third == second {
		t.Errorf("the raft id %x is used again", third)
	}
	for _, kept := range []string{"raft.former", "set-aside/1/raft.former"} {
		if !raftstore.Exists(filepath.Join(n.cfg.StateDir, kept)) {
			t.Errorf("%s has no log", kept)
		}
	}
}

// One of two managers cannot replace the other, so the cluster would never have a leader again without this log.
func TestAnOutdatedLogStaysIfTheQuorumNeedsIt(t *testing.T) {
	need.Time(t) // the request to join must time out
	t.Parallel()
	c := newTestCluster(t, 2, 0)
	n := c.nodes[c.follower()]
	before, m := c.awaitCaughtUp(n, "before"), n.current()

	outdate(t, n, c.leader())
	if f := checkState(swarm.LocalNodeStateActive, nil, m); f.Cure != hintOutdatedLog {
		t.Errorf("doctor finds %+v", f)
	}
	wait.For(t, "the manager runs again", func() bool { return n.manager() != nil })
	if after := c.awaitCaughtUp(n, "after"); after != before || raftstore.Exists(m.raftDir()+".former") {
		t.Errorf("the log of member %x was replaced; it is %x now", before, after)
	}
}
