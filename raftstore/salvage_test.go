package raftstore

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/raftstore/internal/codec"
	"github.com/miniswarm/miniswarm/raftstore/internal/storetest"
	"github.com/miniswarm/miniswarm/raftstore/transporttest"
)

// createGroup makes a group with one member from the disk of m, and returns the configuration that opens it.
func createGroup(t *testing.T, m *member, edit ...cluster.Change) Config {
	t.Helper()
	s, err := Salvage(m.dir, m.cfg.Key, nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.State.Apply(&cluster.Txn{Time: time.Now(), Changes: edit}, s.Index+1); err != nil {
		t.Fatal(err)
	}
	cfg := m.cfg
	cfg.Dir, cfg.Bootstrap, cfg.Peers = filepath.Join(storetest.Dir(t), "raft"), false, nil
	self := NewMember(cfg.NodeID, cfg.Addr)
	cfg.RaftID = self.RaftID
	if err := CreateGroup(cfg.Dir, cfg.Key, cfg.ClusterID, self, s, nil); err != nil {
		t.Fatal(err)
	}
	cfg.Transport = m.g.transport(cfg.NodeID)
	return cfg
}

// One of three members survives, and a new group is made of its data. The new group can grow. The other two members,
// which were a majority of the old group, end as soon as they connect to it.
func TestANewGroupFromOneSurvivorRefusesTheLostMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newHTTPGroup(t, func(c *Config) { c.SnapshotEvery, c.KeepEntries = 50, 10 })
		g.grow(3)
		for i := range 70 { // more than a snapshot
			g.leader().mustPut(fmt.Sprint("a", i))
		}
		g.settle()
		survivor := g.follower()
		lost := slices.DeleteFunc(slices.Clone(g.members), func(m *member) bool { return m == survivor })
		want, index := digest(t, survivor.Snapshot()), survivor.Status().Applied
		for _, m := range lost {
			m.kill()
		}
		survivor.kill()

		s, err := Salvage(survivor.dir, testKey, nil)
		if err != nil {
			t.Fatal(err)
		}
		if s.Index < index || s.Committed < 50 || digest(t, s.State.Snapshot()) != want {
			t.Errorf("salvaged index %d (committed %d), want at least %d, or another state", s.Index, s.Committed,
				index)
		}
		if s.NodeID != survivor.cfg.NodeID || s.RaftID != survivor.self || len(s.Members) != 3 {
			t.Errorf("salvaged member %x of node %s with %d members", s.RaftID, s.NodeID, len(s.Members))
		}
		if s.LastChange().IsZero() {
			t.Error("the time of the last change is unknown")
		}
		c := &cluster.Cluster{Epoch: 5}
		c.ID = "c"
		cfg := createGroup(t, survivor, cluster.CreateOf(c))
		now := g.start(cfg)
		g.leader().mustPut("b")
		if st := now.Status(); len(st.Members) != 1 || st.RaftID == survivor.self ||
			now.Snapshot().Len(cluster.KindConfig) != 71 {
			t.Errorf("the new group has the members %v and %d objects", st.Members,
				now.Snapshot().Len(cluster.KindConfig))
		}
		for _, m := range lost {
			if err := m.restart().waitRun(); !errors.Is(err, ErrRemoved) {
				t.Errorf("a lost member that was restarted ended with %v, want %v", err, ErrRemoved)
			}
		}
		if got := now.Status(); !got.IsLeader || len(got.Members) != 1 {
			t.Errorf("the lost members disturbed the new group: %+v", got)
		}
		g.join("n9")
		g.settle()
		if err := CreateGroup(cfg.Dir, testKey, "", NewMember("n1", cfg.Addr), s, nil); err == nil {
			t.Error("a group was created in the directory of another")
		}
	})
}

// waitRun waits until Run returns by itself, while the member's server still works.
func (m *member) waitRun() error {
	err := <-m.ended
	m.ended <- err
	return m.waitEnded()
}

// Entries that the survivor does not know to be committed may be acknowledged.
func TestSalvageKeepsUncommittedEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1, nil)
		g.grow(3)
		g.leader().mustPut("a")
		g.settle()
		old := g.leader()
		g.isolate(old)
		if err := old.put("uncommitted"); !errors.Is(err, ErrLeadershipLost) {
			t.Fatalf("a write without a majority: %v", err)
		}
		old.kill()
		s, err := Salvage(old.dir, testKey, nil)
		if err != nil {
			t.Fatal(err)
		}
		if s.State.Snapshot().Config("uncommitted") == nil || s.Committed >= s.Index {
			t.Errorf("the uncommitted entry is lost (index %d, committed %d)", s.Index, s.Committed)
		}
	})
}

// A store continues to write while Salvage reads. A record that is being written looks damaged at that moment, but is
// not.
func TestSalvageWorksWhileTheStoreWrites(t *testing.T) {
	g := newGroup(t, 1, func(c *Config) { c.SnapshotEvery = 50 })
	g.grow(1)
	m := g.leader()
	m.mustPut("first")
	rounds := 12
	if storetest.All() {
		rounds = 50
	}
	for round := range rounds {
		// The writes come in bursts. A writer without an end could replace the snapshot during every try of Salvage.
		ended := make(chan error, 1)
		go func() {
			var err error
			for i := 0; i < salvageTries/2 && err == nil; i++ {
				_, err = m.Propose(t.Context(), createConfig(fmt.Sprint("object", round, "-", i), 3000))
			}
			ended <- err
		}()
		for done := false; !done; done = len(ended) > 0 {
			s, err := Salvage(m.dir, testKey, nil)
			if err != nil {
				t.Fatal(err)
			}
			if s.State.Snapshot().Len(cluster.KindConfig) <= round*(salvageTries/2) {
				t.Fatal("a write from before the call is missing")
			}
		}
		if err := <-ended; err != nil {
			t.Fatal(err)
		}
	}
}

// crashedStore returns the configuration that opens the directory of a killed member with n objects and a snapshot.
func crashedStore(t *testing.T, n int) Config {
	t.Helper()
	g := newGroup(t, 1, func(c *Config) { c.SnapshotEvery = uint64(n * 2 / 3) })
	g.grow(1)
	m := g.leader()
	for i := range n - 1 {
		m.mustPut(fmt.Sprint("object", i))
	}
	synctest.Wait() // for the snapshot, whose record must not be the last in the log
	m.mustPut("last")
	m.kill()
	cfg := m.cfg
	cfg.Dir, cfg.Bootstrap, cfg.Transport = m.dir, false, transporttest.Alone()
	return cfg
}

// newest returns the last file that matches the pattern.
func newest(t *testing.T, dir, pattern string) string {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(dir, pattern))
	if err != nil || len(names) == 0 {
		t.Fatalf("there is no %s in %s (%v)", pattern, dir, err)
	}
	return slices.Max(names)
}

func edit(t *testing.T, path string, change func([]byte) []byte) {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, change(data), 0o600); err != nil {
		t.Fatal(err)
	}
}

// cutLastRecord removes the last bytes of a segment's last record, as a crash does.
func cutLastRecord(segment []byte) []byte {
	return segment[:len(strings.TrimRight(string(segment), "\x00"))-3]
}

func TestSalvageChangesNothingOnDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := crashedStore(t, 60)
		before := contents(t, cfg.Dir)
		s, err := Salvage(cfg.Dir, testKey, nil)
		if err != nil {
			t.Fatal(err)
		}
		if n := s.State.Snapshot().Len(cluster.KindConfig); n != 60 {
			t.Errorf("salvaged %d objects, want 60", n)
		}
		if after := contents(t, cfg.Dir); after != before {
			t.Error("Salvage has changed the directory")
		}
		open, err := Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := Salvage(cfg.Dir, testKey, nil); err != nil {
			t.Errorf("while a store is open there: %v", err)
		}
		if err := open.Close(); err != nil {
			t.Fatal(err)
		}
		edit(t, newest(t, cfg.Dir, "wal/*.wal"), cutLastRecord)
		if s, err = Salvage(cfg.Dir, testKey, nil); err != nil || s.State.Snapshot().Len(cluster.KindConfig) < 58 {
			t.Errorf("with a torn record: %v", err)
		}
		edit(t, newest(t, cfg.Dir, "snap/*.snap"), func(b []byte) []byte { b[len(b)/2] ^= 1; return b })
		_, err = Salvage(cfg.Dir, testKey, nil)
		if err == nil || !strings.Contains(err.Error(), ".snap: chunk") || !strings.Contains(err.Error(), "offset") {
			t.Errorf("with a damaged snapshot: %v", err)
		}
		if _, err = Salvage(cfg.Dir, otherKey, nil); err == nil {
			t.Error("Salvage worked with another key")
		}
		if _, err = Salvage(storetest.Dir(t), testKey, nil); err == nil {
			t.Error("Salvage worked in an empty directory")
		}
	})
}

// contents returns the names and the contents of all files in a directory.
func contents(t *testing.T, dir string) string {
	t.Helper()
	var b strings.Builder
	err := filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		b.WriteString(path)
		b.Write(data)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func TestAStoreWritesAfterATornRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := crashedStore(t, 60)
		edit(t, newest(t, cfg.Dir, "wal/*.wal"), func(b []byte) []byte {
			// A record of 2000 bytes was being written, and its last sectors did not reach the disk.
			end := (len(strings.TrimRight(string(b), "\x00")) + 7) / 8 * 8
			copy(b[end:], []byte{0xd0, 0x07, 0, 0, 0, 0, 0, 0})
			copy(b[end+8:], strings.Repeat("x", 600))
			return b
		})
		g := newGroup(t, 1, nil)
		m := g.start(cfg)
		g.leader()
		if got := m.Snapshot().Len(cluster.KindConfig); got != 60 {
			t.Errorf("%d objects after the repair, want all 60 that were acknowledged", got)
		}
		m.mustPut("after")
		m.kill()
		m = m.restart()
		g.leader()
		if m.Snapshot().Config("after") == nil {
			t.Error("a write after the repair is lost")
		}
	})
}

func TestAnExportFromAFollowerHasAllAcknowledgedWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1, nil)
		g.grow(3)
		follower := g.follower()
		g.leader().mustPut("a", "b")
		x, err := follower.Export(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		g.leader().mustPut("later")
		var chunks [][]byte
		err = x.Write(func(chunk []byte, _ bool) error {
			chunks = append(chunks, slices.Clone(chunk))
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		s, err := ReadExport(func() ([]byte, error) {
			if len(chunks) == 0 {
				return nil, io.EOF
			}
			c := chunks[0]
			chunks = chunks[1:]
			return c, nil
		})
		if err != nil {
			t.Fatal(err)
		}
		if s.Index != x.Index || len(s.Members) != 3 || s.State.Snapshot().Config("b") == nil {
			t.Errorf("read %d objects at %d of %d members", s.State.Snapshot().Len(cluster.KindConfig), s.Index,
				len(s.Members))
		}
		if digest(t, s.State.Snapshot()) != digest(t, x.Snapshot) {
			t.Error("the state differs after reading")
		}
	})
}

// FuzzSalvagedEntries salvages entries with arbitrary data.
func FuzzSalvagedEntries(f *testing.F) {
	good, err := codec.EncodeEntry(codec.ProposalID{Boot: 1, Seq: 2}, createConfig("a", 3))
	if err != nil {
		f.Fatal(err)
	}
	f.Add(good, false)
	f.Add([]byte(`{}`), true)
	f.Fuzz(func(_ *testing.T, data []byte, conf bool) {
		typ := raftpb.EntryNormal
		if conf {
			typ = raftpb.EntryConfChange
		}
		s := &Salvaged{State: cluster.NewState()}
		entry := &raftpb.Entry{Index: new(uint64), Term: new(uint64), Type: &typ, Data: data}
		_ = s.apply(entry, map[uint64]protocol.Member{}, codec.NewInternPool())
	})
}

// A removal leaves no object with a date, but it is a change.
func TestLastChangeCountsRemovals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newHTTPGroup(t, func(*Config) {})
		g.grow(1)
		m := g.leader()
		m.mustPut("a", "b")
		time.Sleep(time.Second)
		removed := time.Now()
		txn := &cluster.Txn{Time: removed, Changes: []cluster.Change{cluster.RemoveOf(m.Snapshot().Config("a"))}}
		if _, err := m.Propose(t.Context(), txn); err != nil {
			t.Fatal(err)
		}
		s, err := Salvage(m.dir, testKey, nil)
		if err != nil {
			t.Fatal(err)
		}
		if !s.LastChange().Equal(removed) {
			t.Errorf("the last change was at %s, want %s", s.LastChange(), removed)
		}
	})
}
