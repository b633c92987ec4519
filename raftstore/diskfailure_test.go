package raftstore

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

func TestADiskThatFailsStopsTheStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1, nil)
		g.grow(1)
		m := g.leader()
		m.mustPut("a")
		m.Store.disk.Close() // every write to the log fails from now on
		if err := m.put("b"); err == nil {
			t.Error("a write was acknowledged without a disk")
		}
		if err := m.waitEnded(); err == nil || !strings.Contains(err.Error(), m.dir) {
			t.Errorf("the store ended with %v, want an error that names its directory", err)
		}
		if m.Snapshot().Config("b") != nil {
			t.Error("a write that was not stored is visible")
		}
	})
}

func TestALeaderWhoseDiskHangsResigns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1, nil)
		g.grow(3)
		old := g.leader()
		hang := make(chan error) // without a receiver the appender hangs, as if in a sync
		meta := &raftpb.SnapshotMetadata{Index: proto.Uint64(1), Term: proto.Uint64(1),
			ConfState: raftpb.EnsureConfState(nil)}
		old.appends.push(appendWork{snapshot: meta, recorded: hang})
		resume := sync.OnceFunc(func() { <-hang })
		defer resume() // or a failed test could not stop the member
		// The log takes two writes at a time. The third is held back, and can go to the next leader.
		var others sync.WaitGroup
		for i, id := range []string{"second", "held"} {
			others.Go(func() {
				time.Sleep(time.Duration(1+i) * time.Second)
				if err := old.put(id); id == "held" && !errors.As(err, new(*ErrNotLeader)) {
					t.Errorf("a write that was never begun: %v, want that another manager leads", err)
				}
			})
		}
		if err := old.put("a"); !errors.Is(err, ErrLeadershipLost) {
			t.Errorf("a write on a disk that hangs: %v, want %v", err, ErrLeadershipLost)
		}
		synctest.Wait() // the raft loop ends the write before it publishes its new role
		leader := g.leader()
		if leader == old {
			t.Fatal("the leader with the hanging disk still leads")
		}
		leader.mustPut("b")
		if leader.Snapshot().Config("a") == nil {
			t.Error("a write that a majority has is lost")
		}
		others.Wait()
		resume()
		g.settle()
	})
}

// A single manager cannot transfer leadership. It logs the failure now and then, and its end.
func TestAHangingDiskIsLoggedRarely(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer // belongs to the raft loop until that has ended
		logger := slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelInfo}))
		g := newGroup(t, 1, func(cfg *Config) { cfg.Logger = logger })
		g.grow(1)
		m := g.leader()
		hang := make(chan error)
		meta := &raftpb.SnapshotMetadata{Index: proto.Uint64(1), Term: proto.Uint64(1),
			ConfState: raftpb.EnsureConfState(nil)}
		m.appends.push(appendWork{snapshot: meta, recorded: hang})
		if m.put("a") == nil {
			t.Error("a write on a disk that hangs was acknowledged")
		}
		time.Sleep(15 * time.Minute)
		<-hang
		m.mustPut("b")
		if err := m.stop(); err != nil {
			t.Error(err)
		}
		if n := strings.Count(log.String(), "disk is not responding"); n != 3 {
			t.Errorf("logged %d times in a quarter of an hour, want 3:\n%s", n, log.String())
		}
		if !strings.Contains(log.String(), "disk is responding again") {
			t.Errorf("the end was not logged:\n%s", log.String())
		}
	})
}
