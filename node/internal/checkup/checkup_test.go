package checkup

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/manager/identity"
	"github.com/miniswarm/miniswarm/raftstore"
)

var now = time.Unix(1_800_000_000, 0)

// has looks for a finding. A finding that is not ok must come with a hint.
func has(fs []problems.Finding, check string, level problems.Level, says string) bool {
	return slices.ContainsFunc(fs, func(f problems.Finding) bool {
		return f.Check == check && f.Level == level && strings.Contains(f.Says, says) &&
			(level == problems.Ok) == (f.Cure == "")
	})
}

// snapshot returns a cluster with objects that were created at a time.
func snapshot(t *testing.T, created time.Time, changes ...cluster.Change) *cluster.Snapshot {
	t.Helper()
	state := cluster.NewState()
	if _, err := state.Apply(&cluster.Txn{Time: created, Changes: changes}, 1); err != nil {
		t.Fatal(err)
	}
	return state.Snapshot()
}

func newNode(id, hostname string, role swarm.NodeRole, state swarm.NodeState) *cluster.Node {
	n := &cluster.Node{}
	n.ID, n.Description.Hostname, n.Spec.Role, n.Status.State = id, hostname, role, state
	return n
}

// oneManagerSilent is a group of three managers in which n1 does not respond.
var oneManagerSilent = raftstore.Status{
	Members:   []protocol.Member{{RaftID: 1, NodeID: "n1"}, {RaftID: 2, NodeID: "n2"}, {RaftID: 3, NodeID: "n3"}},
	Reachable: map[uint64]bool{2: true, 3: true},
}

func TestQuorum(t *testing.T) {
	empty := cluster.NewState().Snapshot()
	for _, c := range []struct {
		voters, learners, response int
		level                      problems.Level
		says                       string
	}{
		{1, 0, 1, problems.Ok, "one manager"},
		{2, 0, 2, problems.Warning, "2 of 2 managers are reachable; quorum is 2, with none to spare"},
		{3, 0, 3, problems.Ok, "3 of 3 managers are reachable; quorum is 2, with 1 to spare"},
		{3, 0, 2, problems.Failure, "2 of 3 managers are reachable; quorum is 2, with none to spare"},
		{3, 0, 2, problems.Failure, "the leader has lost contact with manager n2 (10.0.0.2:2377)"},
		{5, 0, 4, problems.Ok, "4 of 5 managers are reachable; quorum is 3, with 1 to spare"},
		{5, 0, 3, problems.Failure, "3 of 5 managers are reachable; quorum is 3, with none to spare"},
		{3, 1, 3, problems.Warning, "manager 10.0.0.3:2377 is still copying"},
	} {
		st := raftstore.Status{Reachable: map[uint64]bool{}}
		for i := range c.voters + c.learners {
			st.Members = append(st.Members, protocol.Member{
				RaftID:  uint64(i),
				NodeID:  fmt.Sprint("n", i),
				Addr:    fmt.Sprintf("10.0.0.%d:2377", i),
				Learner: i >= c.voters,
			})
			st.Reachable[uint64(i)] = i < c.response
		}
		if fs := Quorum(st, empty); !has(fs, "quorum", c.level, c.says) {
			t.Errorf("%d voters, %d answer: %+v, want %s %q", c.voters, c.response, fs, c.level, c.says)
		}
	}
}

func TestOneManagerIsTooFewForThreeNodes(t *testing.T) {
	st := raftstore.Status{
		Members:   []protocol.Member{{RaftID: 1, NodeID: "n1"}},
		Reachable: map[uint64]bool{1: true},
	}
	var nodes []cluster.Change
	for i, level := range []problems.Level{problems.Ok, problems.Ok, problems.Warning} {
		nodes = append(nodes, cluster.CreateOf(newNode(fmt.Sprint("n", i+1), "", "", "")))
		fs := Quorum(st, snapshot(t, now, nodes...))
		if !has(fs, "quorum", level, "while it is down, the cluster cannot be changed") {
			t.Errorf("%d nodes: %+v, want %s", i+1, fs, level)
		}
	}
}

func TestRootRotationWaitsForNodes(t *testing.T) {
	if fs := RootRotation(cluster.NewState().Snapshot(), now); len(fs) > 0 {
		t.Errorf("without a cluster: %+v", fs)
	}
	c := &cluster.Cluster{Rotation: &cluster.RootRotation{}}
	c.ID, c.TLSInfo = "c1", swarm.TLSInfo{CertIssuerSubject: []byte("new"), CertIssuerPublicKey: []byte("new")}
	renewed, down := newNode("n1", "vm1", "", ""), newNode("n2", "vm2", "", swarm.NodeStateDown)
	renewed.Description.TLSInfo = c.TLSInfo
	snap := snapshot(t, now, cluster.CreateOf(c), cluster.CreateOf(renewed), cluster.CreateOf(down))
	fs := RootRotation(snap, now.Add(time.Second))
	if !has(fs, "root rotation", problems.Ok, "1 node yet to get a new certificate") {
		t.Errorf("after a second: %+v", fs)
	}
	fs = RootRotation(snap, now.Add(time.Minute))
	if !has(fs, "root rotation", problems.Warning, "rotation is waiting for vm2 (down)") || strings.Contains(fs[0].Says,
		"vm1") {
		t.Errorf("after a minute: %+v", fs)
	}
}

func TestExternalCAs(t *testing.T) {
	const manager, ready = swarm.NodeRoleManager, swarm.NodeStateReady
	snap := snapshot(t, now,
		cluster.CreateOf(newNode("n1", "vm1", manager, ready)), cluster.CreateOf(newNode("n2", "vm2", manager, ready)))
	members := []protocol.Member{{RaftID: 1, NodeID: "n1"}} // the promotion of n2 waits
	down, up := identity.Probe{URL: "https://a/x", Err: errors.New("refused")}, identity.Probe{URL: "https://b/x"}
	check := func(probes ...identity.Probe) []problems.Finding { return ExternalCAs(probes, snap, members) }
	if fs := check(); len(fs) > 0 {
		t.Errorf("no external CA: %+v", fs)
	}
	if fs := check(up); !has(fs, "external CA", problems.Ok, "https://b/x answers") || len(fs) != 1 {
		t.Errorf("one that answers: %+v", fs)
	}
	fs := check(down)
	if !has(fs, "external CA", problems.Failure, "https://a/x is not responding: refused; no node can join") ||
		!strings.Contains(fs[0].Says, "; the promotion of vm2 waits for it") {
		t.Errorf("one that is down: %+v", fs)
	}
	fs = check(down, up)
	const otherSigns = "https://a/x is not responding: refused; another external CA still signs"
	if !has(fs, "external CA", problems.Warning, otherSigns) || len(fs) != 2 {
		t.Errorf("one of two is down: %+v", fs)
	}
}

// A lost manager has to be demoted before it is removed. The commands contain its id if another node has the same name.
func TestAdviceForALostManager(t *testing.T) {
	lost := cluster.CreateOf(newNode("n1", "vm1", swarm.NodeRoleManager, swarm.NodeStateDown))
	joinedAgain := cluster.CreateOf(newNode("n4", "vm1", "", swarm.NodeStateReady))
	for ref, snap := range map[string]*cluster.Snapshot{
		"vm1": snapshot(t, now, lost),
		"n1":  snapshot(t, now, lost, joinedAgain),
	} {
		want := "'miniswarm node demote " + ref + "' and 'miniswarm node rm --force " + ref + "'"
		for _, fs := range [][]problems.Finding{Quorum(oneManagerSilent, snap), problems.Nodes(snap)} {
			if !strings.Contains(fs[0].Cure, want) {
				t.Errorf("%+v, want %s", fs[0], want)
			}
		}
	}
}

// With autolock, a manager that does not respond may be locked. A worker is never locked.
func TestAdviceForASilentManagerNamesTheLock(t *testing.T) {
	for _, autolock := range []bool{false, true} {
		c := &cluster.Cluster{}
		c.ID, c.Spec.EncryptionConfig.AutoLockManagers = "c1", autolock
		snap := snapshot(t, now, cluster.CreateOf(c),
			cluster.CreateOf(newNode("n1", "", swarm.NodeRoleManager, swarm.NodeStateDown)),
			cluster.CreateOf(newNode("n4", "", swarm.NodeRoleWorker, swarm.NodeStateDown)))
		for _, f := range append(Quorum(oneManagerSilent, snap)[:1], problems.Nodes(snap)...) {
			isManager := f.Level == problems.Failure && !strings.Contains(f.Says, "n4")
			if got := strings.Contains(f.Cure, "'miniswarm unlock'"); got != (autolock && isManager) {
				t.Errorf("autolock %v: %+v", autolock, f)
			}
		}
	}
}

func TestClock(t *testing.T) {
	for ahead, level := range map[time.Duration]problems.Level{
		0:                       problems.Ok,
		1500 * time.Millisecond: problems.Ok,
		-3 * time.Second:        problems.Warning,
		time.Hour:               problems.Failure,
	} {
		if f := Clock("this machine's", ahead); f.Level != level || (level == problems.Ok) != (f.Cure == "") {
			t.Errorf("%s: %+v", ahead, f)
		}
	}
}

func TestCertificateThatIsNotValidNow(t *testing.T) {
	now := time.Date(2030, 1, 3, 0, 0, 0, 0, time.UTC)
	expired := &identity.ClockError{Local: now, NotBefore: now.AddDate(0, 0, -2), NotAfter: now.AddDate(0, 0, -1)}
	f := Managers([]ManagerResponse{{Addr: "vm2:2377", Err: expired}}, "")[0]
	const want = "the certificate of manager vm2:2377 is valid from 2030-01-01T00:00:00Z to 2030-01-02T00:00:00Z, " +
		"but this machine's clock says 2030-01-03T00:00:00Z"
	if f.Says != want || !strings.Contains(f.Cure, "NTP") || !strings.Contains(f.Cure, "on that manager") {
		t.Errorf("got %+v, want %q with advice for both machines", f, want)
	}
}

func TestCounts(t *testing.T) {
	for _, c := range [][2]string{
		{allRespond(1, 0), "the other node is reachable through a VXLAN tunnel"},
		{allRespond(2, 1), "all 3 other nodes are reachable (2 through a VXLAN tunnel, 1 through a WireGuard tunnel)"},
		{formatRoughDuration(214 * time.Hour), "8 days"},
	} {
		if c[0] != c[1] {
			t.Errorf("%q, want %q", c[0], c[1])
		}
	}
}

func TestUncheckedFirewallIsShownButIsNoWarning(t *testing.T) {
	if fs := firewalls(nil, errors.New("refused")); !has(fs, "firewall", problems.Ok, "not checked") || !fs[0].Notable {
		t.Errorf("%+v", fs)
	}
}

func TestPeersAreNamed(t *testing.T) {
	const id1, id2 = "node000000000000000000001", "node000000000000000000002"
	snap := snapshot(t, now, cluster.CreateOf(newNode(id1, "vm1", "", "")), cluster.CreateOf(newNode(id2, "", "", "")))
	const says = "do not answer: " + id1 + ", " + id2
	fs := []problems.Finding{problems.Warn(checkPeers, "", says), problems.Warn("session", "", says)}
	NamePeers(snap, fs)
	if fs[0].Says != "do not answer: vm1, "+id2 || fs[1].Says != says {
		t.Errorf("%+v", fs)
	}
}
