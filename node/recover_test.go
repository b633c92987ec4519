package node

import (
	"bytes"

	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/access/grants"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
	"github.com/miniswarm/miniswarm/manager/backup"
	"github.com/miniswarm/miniswarm/manager/identity"
	"github.com/miniswarm/miniswarm/node/internal/recovery"
	"github.com/miniswarm/miniswarm/node/internal/statedir"
	"github.com/miniswarm/miniswarm/raftstore"
)

// recoverWithoutLeader recovers a manager's cluster from its disk. A manager that has just lost the others may still
// count as the leader for a moment, and refuses until then.
func recoverWithoutLeader(t *testing.T, n *Node, req backup.RecoverRequest) (r *backup.Report) {
	t.Helper()
	wait.For(t, "recovery that is not refused", func() bool {
		var err error
		if r, err = n.Recover(t.Context(), req, nil); err != nil && strings.Contains(err.Error(), "has a leader") {
			return false
		}
		must(t, err)
		return r.Refused == ""
	})
	return r
}

func backUp(t *testing.T, n *Node, secret backup.Secret) []byte {
	t.Helper()
	var b bytes.Buffer
	must(t, n.Backup(t.Context(), secret.Text(), &b))
	return b.Bytes()
}

func hasConfig(t *testing.T, n *Node, name string) bool {
	t.Helper()
	snap := snapshot(t, n)
	return snap != nil && snap.Config(name) != nil
}

const recoveredElsewhere = "was recovered without this manager"

// Two of three managers are lost. The third one recovers the cluster from its disk. The lost ones come back as
// workers.
func TestRecoverFromOwnDisk(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, 1)
	survivor, worker := c.nodes[2], c.nodes[3]
	c.write("kept")
	before := snapshot(t, survivor) // after a read, the survivor knows the leader
	_, err := survivor.Recover(t.Context(), backup.RecoverRequest{}, nil)
	if err == nil || !strings.Contains(err.Error(), "has a leader") {
		t.Errorf("recovering a cluster that works: %v", err)
	}
	if _, err := worker.Recover(t.Context(), backup.RecoverRequest{}, nil); err == nil || err.Error() != recovery.NoLog {
		t.Errorf("recovering on a worker: %v", err)
	}
	wait.For(t, "survivor that has everything", func() bool {
		return survivor.manager().store.Snapshot().Config("kept") != nil
	})
	c.stop(0)
	c.stop(1)

	plan := recoverWithoutLeader(t, survivor, backup.RecoverRequest{DryRun: true})
	if !plan.DryRun || plan.NewNode || len(plan.Dropped) != 2 || len(plan.Known) != 3 || plan.MayMiss == "" ||
		plan.Objects["config"] != 1 || plan.Objects["node"] != 4 || plan.Index == 0 || plan.LastChange.IsZero() {
		t.Errorf("dry run: %+v", plan)
	}
	if survivor.manager().store.Status().RaftID != survivor.current().state.RaftID ||
		recovery.Unfinished(survivor.cfg.StateDir) {
		t.Error("a dry run changed something")
	}
	r := recoverWithoutLeader(t, survivor, backup.RecoverRequest{})
	if r.NodeID != plan.NodeID || r.Addr != plan.Addr || r.Index < plan.Index || r.Epoch == 0 {
		t.Errorf("recovered %+v, the dry run said %+v", r, plan)
	}
	write(t, survivor, "new")
	checkRecovered(t, survivor, before, r)
	awaitSession(t, survivor, worker)

	for i := range 2 {
		c.restart(i)
	}
	for _, n := range c.nodes[:2] {
		awaitWorkerAfterRecovery(t, survivor, n)
	}
	n := c.restart(0)
	awaitSession(t, survivor, n)
	if n.manager() != nil || n.Info().Error == "" {
		t.Error("after a restart, the former manager has forgotten that it was dropped")
	}
	if members := survivor.manager().store.Members(); len(members) != 1 {
		t.Errorf("members %v", members)
	}
	// Another recovery has a later epoch.
	second, err := survivor.Recover(t.Context(), backup.RecoverRequest{Force: true}, nil)
	must(t, err)
	if second.Epoch <= r.Epoch || second.NodeID != r.NodeID {
		t.Errorf("a second recovery: %+v", second)
	}
	awaitSession(t, survivor, worker)
}

// checkRecovered compares a recovered cluster, which has got a config named "new", with the one before.
func checkRecovered(t *testing.T, n *Node, before *cluster.Snapshot, r *backup.Report) {
	t.Helper()
	after, members := snapshot(t, n), n.manager().store.Members()
	was, is := before.Cluster(), after.Cluster()
	if after.Config("kept") == nil || is.ID != was.ID || is.JoinTokens != was.JoinTokens ||
		!bytes.Equal(is.RootCAKey, was.RootCAKey) {
		t.Error("a part of the cluster is lost")
	}
	if after.Config("new").Version.Index <= before.Config("kept").Version.Index || is.Version.Index <= was.Version.Index {
		t.Error("versions went back")
	}
	own := after.Node(r.NodeID)
	if len(members) != 1 || own.ManagerAddr != r.Addr || own.RaftID != members[0].RaftID {
		t.Errorf("members %v, own node %+v", members, own)
	}
}

// awaitWorkerAfterRecovery waits until a manager that a recovery has dropped is a worker of the recovered cluster.
func awaitWorkerAfterRecovery(t *testing.T, leader, n *Node) {
	t.Helper()
	wait.For(t, "dropped manager that knows it and advises 'node promote'", func() bool {
		_, err := n.Control() // it says "not ready" while the membership restarts
		return strings.Contains(n.Info().Error, recoveredElsewhere) && errorWith(err, "node promote") != nil
	})
	if info := n.Info(); info.ControlAvailable || info.LocalNodeState != swarm.LocalNodeStateActive {
		t.Errorf("a dropped manager is %+v", info)
	}
	awaitSession(t, leader, n)
	if o := nodeOf(t, leader, n.Info().NodeID); o.Spec.Role != identity.Worker || o.ManagerAddr != "" {
		t.Errorf("its node is %+v", o)
	}
	wait.For(t, "deleted replica", func() bool {
		return !raftstore.Exists(filepath.Join(n.cfg.StateDir, statedir.RaftDir))
	})
}

// A cluster is recovered from a backup on a new machine, while the old managers still run. Nodes that are told of it
// follow it, and the old managers no more.
func TestRecoverFromBackupOnNewMachine(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, 1)
	worker, key := c.nodes[3], backup.NewRecoveryKey()
	c.write("kept")
	_, err := c.leader().manager().store.Update(t.Context(), func(snap *cluster.Snapshot) (*cluster.Txn, error) {
		viewer := cluster.Grant{ID: "id", Name: "viewer", Read: true}
		return &cluster.Txn{Changes: []cluster.Change{grants.Set(snap, viewer.Name, &viewer)}}, nil
	})
	must(t, err)
	data := backUp(t, c.nodes[1], key) // any manager will do
	source, err := recovery.ReadBackup(bytes.NewReader(data), key)
	must(t, err)
	m := source.Backup
	if m.NodeID != c.nodes[1].Info().NodeID || len(m.Members) != 3 || m.Objects["config"] != 1 {
		t.Errorf("the backup is of %+v", m)
	}
	if err := worker.Backup(t.Context(), key.Text(), io.Discard); err == nil || err.Error() != apierror.IsWorker {
		t.Errorf("a backup on a worker: %v", err)
	}
	c.write("later")

	const newMachine = 4
	fresh := c.addDaemon()
	req := backup.RecoverRequest{
		FromBackup: true, Secret: key.Text(), AdvertiseAddr: "127.0.0.1", ListenAddr: freePort(t), DryRun: true,
	}
	r, err := fresh.Recover(t.Context(), req, bytes.NewReader(data))
	must(t, err)
	if fresh.Info().LocalNodeState != swarm.LocalNodeStateInactive || !r.NewNode || len(r.Dropped) != 3 ||
		r.Backup.Index != m.Index {
		t.Errorf("dry run %+v", r)
	}
	req.DryRun = false
	r, err = fresh.Recover(t.Context(), req, bytes.NewReader(data))
	must(t, err)
	snap := snapshot(t, fresh)
	if snap.Config("kept") == nil || snap.Config("later") != nil || snap.Len(cluster.KindNode) != 5 || !r.NewNode ||
		snap.Node(r.NodeID).RaftID != fresh.manager().store.Members()[0].RaftID {
		t.Errorf("recovered %+v", r)
	}
	_, err = grants.Named(snap, "viewer")
	must(t, err)
	must(t, worker.Rejoin(t.Context(), r.Addr))
	awaitSession(t, fresh, worker)

	// While the recovered manager is away, the worker does not return to the old ones.
	old := clusterOf(t, c.nodes[:3]...).leader()
	c.stop(newMachine)
	wait.For(t, "worker without a session", func() bool { return worker.current().agent.Status().Leader == "" })
	again := c.restart(newMachine)
	awaitSession(t, again, worker)
	worker = c.restart(3)
	awaitSession(t, again, worker)
	if hasSession(old, worker.Info().NodeID) {
		t.Error("the worker has a session with the former cluster")
	}

	// An old manager becomes a worker of the recovered cluster when it is told to rejoin, and not the other way round.
	err = again.Rejoin(t.Context(), old.current().state.AdvertiseAddr)
	if err == nil || !strings.Contains(err.Error(), "must run on the other machine") {
		t.Errorf("rejoin of the recovered manager: %v", err)
	}
	must(t, old.Rejoin(t.Context(), r.Addr))
	awaitSession(t, again, old)
	if info := old.Info(); info.ControlAvailable || !strings.Contains(info.Error, recoveredElsewhere) {
		t.Errorf("a manager that rejoined is %+v", info)
	}
	if members := again.manager().store.Members(); len(members) != 1 {
		t.Errorf("members %v", members)
	}
}

// A manager recovers its cluster from an older backup. It keeps its identity, and its newer log as raft.former.
func TestRecoverFromBackupOnAManager(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, 1)
	n, key := c.nodes[0], backup.NewRecoveryKey()
	write(t, n, "kept")
	data, id := backUp(t, n, key), n.Info().NodeID
	req := backup.RecoverRequest{FromBackup: true, Secret: key.Text(), Force: true}
	// formerLog returns what is in the log that the latest recovery has replaced.
	formerLog := func() *cluster.Snapshot {
		logKey, older, err := recovery.DiskKeys(n.keys)
		must(t, err)
		s, err := raftstore.Salvage(filepath.Join(n.cfg.StateDir, "raft.former"), logKey, nil, older...)
		must(t, err)
		return s.State.Snapshot()
	}

	write(t, n, "later")
	r, err := n.Recover(t.Context(), req, bytes.NewReader(data))
	must(t, err)
	if r.NodeID != id || r.NewNode || hasConfig(t, n, "later") || !hasConfig(t, n, "kept") {
		t.Errorf("recovered %+v", r)
	}
	awaitSession(t, n, c.nodes[1])
	if formerLog().Config("later") == nil {
		t.Error("the former log is incomplete")
	}

	write(t, n, "last")
	_, err = n.Recover(t.Context(), req, bytes.NewReader(data))
	must(t, err)
	if former := formerLog(); former.Config("last") == nil || former.Config("later") != nil {
		t.Error("the former log is not the latest")
	}
	files, err := filepath.Glob(filepath.Join(n.cfg.StateDir, statedir.RaftDir+"*"))
	must(t, err)
	if len(files) != 3 { // raft, raft.former and raft.key
		t.Errorf("former logs pile up: %v", files)
	}

	other := newNode(t)
	run(t, other)
	_, err = other.Init(t.Context(), swarm.InitRequest{ListenAddr: freePort(t)})
	must(t, err)
	_, err = other.Recover(t.Context(), req, bytes.NewReader(data))
	if err == nil || !strings.Contains(err.Error(), "leave --force") {
		t.Errorf("recovering on a machine of another cluster: %v", err)
	}
}

// Package recovery checks damage at every byte.
func TestDamagedBackupChangesNothing(t *testing.T) {
	t.Parallel()
	n, key := newNode(t), backup.NewRecoveryKey()
	run(t, n)
	_, err := n.Init(t.Context(), swarm.InitRequest{ListenAddr: freePort(t)})
	must(t, err)
	data := backUp(t, n, key)
	fresh := newNode(t)
	run(t, fresh)
	req := backup.RecoverRequest{FromBackup: true, Secret: key.Text(), AdvertiseAddr: "127.0.0.1"}
	_, err = fresh.Recover(t.Context(), req, bytes.NewReader(data[:len(data)-1]))
	if err == nil || !strings.Contains(err.Error(), "offset") {
		t.Errorf("recovering from a damaged backup: %v", err)
	}
	if fresh.Info().LocalNodeState != swarm.LocalNodeStateInactive ||
		!isGone(filepath.Join(fresh.cfg.StateDir, statedir.StateFile)) ||
		!isGone(filepath.Join(fresh.cfg.StateDir, statedir.RaftDir)) {
		t.Error("a part of the backup was restored")
	}
}

// Docker's init --force-new-cluster recovers from the manager's own disk.
func TestForceNewCluster(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 2, 1)
	n, worker := c.nodes[1], c.nodes[2]
	c.write("kept")
	wait.For(t, "manager that has everything", func() bool { return n.manager().store.Snapshot().Config("kept") != nil })
	_, err := worker.Init(t.Context(), swarm.InitRequest{ForceNewCluster: true})
	if err == nil || err.Error() != apierror.IsWorker {
		t.Errorf("on a worker: %v", err)
	}
	c.stop(0)
	id, addr := n.Info().NodeID, freePort(t)
	got, err := n.Init(t.Context(), swarm.InitRequest{ForceNewCluster: true, ListenAddr: addr, AdvertiseAddr: addr})
	must(t, err)
	if got != id || !hasConfig(t, n, "kept") || nodeOf(t, n, id).ManagerAddr != addr ||
		n.current().state.AdvertiseAddr != addr {
		t.Errorf("node %s of a new cluster, was %s", got, id)
	}
	must(t, worker.Rejoin(t.Context(), addr))
	awaitSession(t, n, worker)

	// Without addresses, the manager keeps its own. Docker's client sends the default listen address then.
	clusterID := snapshot(t, n).Cluster().ID
	n = c.restart(1)
	req := swarm.InitRequest{ForceNewCluster: true, ListenAddr: "0.0.0.0:2377"}
	if got, err = n.Init(t.Context(), req); err != nil || got != id {
		t.Fatalf("node %s: %v", got, err)
	}
	if !hasConfig(t, n, "kept") || n.current().state.AdvertiseAddr != addr {
		t.Errorf("the address is %s, want %s as before", n.current().state.AdvertiseAddr, addr)
	}
	awaitSession(t, n, worker)

	// On a machine without a cluster it is an ordinary init, as in Docker.
	fresh := newNode(t)
	run(t, fresh)
	_, err = fresh.Init(t.Context(), swarm.InitRequest{ForceNewCluster: true, ListenAddr: freePort(t)})
	if err != nil || snapshot(t, fresh).Cluster().ID == clusterID {
		t.Errorf("on a new machine: %v", err)
	}
}

// A recovery needs the unlock key of a locked manager. Afterwards the data keys are sealed as the recovered cluster
// requires, which may be an older state than before.
func TestRecoverWithAutolock(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, 1)
	n, secret := c.nodes[0], backup.NewRecoveryKey()
	unlocked := backUp(t, n, secret)
	c.setUnlockKey(keyA)
	awaitSealed(t, n, keyA)
	locked := backUp(t, n, secret)
	req := backup.RecoverRequest{FromBackup: true, Force: true, Secret: secret.Text()}

	n = c.restart(0)
	awaitState(t, n, swarm.LocalNodeStateLocked)
	_, err := n.Recover(t.Context(), backup.RecoverRequest{DryRun: true}, nil)
	refused(t, "a recovery from a locked disk", err, http.StatusServiceUnavailable, apierror.IsLocked)
	_, err = n.Recover(t.Context(), req, bytes.NewReader(unlocked))
	refused(t, "a recovery over a locked disk", err, http.StatusServiceUnavailable, apierror.IsLocked)
	must(t, n.Unlock(t.Context(), keyA.Text()))
	_, err = n.Recover(t.Context(), backup.RecoverRequest{Force: true}, nil)
	must(t, err)
	awaitSealed(t, n, keyA)
	_, err = n.Recover(t.Context(), req, bytes.NewReader(unlocked))
	must(t, err)
	awaitSealed(t, n, nil)
	awaitSession(t, n, c.nodes[1])

	fresh := newNode(t)
	run(t, fresh)
	req.AdvertiseAddr, req.ListenAddr = "127.0.0.1", freePort(t)
	_, err = fresh.Recover(t.Context(), req, bytes.NewReader(locked))
	must(t, err)
	if !isLocked(fresh) {
		t.Error("the recovered data keys open without the unlock key")
	}
	awaitSealed(t, fresh, keyA)
}
