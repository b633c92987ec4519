package raftstore

import (
	"log/slog"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/miniswarm/miniswarm/raftstore/internal/disk"
	"github.com/miniswarm/miniswarm/raftstore/internal/storetest"
	"github.com/miniswarm/miniswarm/raftstore/transporttest"
)

func TestOpenRefusesAWrongConfiguration(t *testing.T) {
	dir := storetest.Dir(t)
	good := Config{Dir: dir, NodeID: "n1", Addr: "a:1", Transport: transporttest.Alone(), Key: testKey}
	refuse := func(changes map[string]func(*Config)) {
		t.Helper()
		for name, change := range changes {
			cfg := good
			change(&cfg)
			if s, err := Open(cfg); err == nil {
				s.Close()
				t.Errorf("%s: the store was opened", name)
			}
		}
	}
	refuse(map[string]func(*Config){
		"no key":       func(c *Config) { c.Key = nil },
		"short key":    func(c *Config) { c.Key = testKey[:31] },
		"no directory": func(c *Config) { c.Dir = "" },
		"no transport": func(c *Config) { c.Transport = nil },
		"no node":      func(c *Config) { c.NodeID = "" },
		"no store":     func(*Config) {},
		"wrong ticks":  func(c *Config) { c.ElectionTicks, c.HeartbeatTicks = 1, 1 },
	})
	if Exists(dir) {
		t.Error("a failed Open has created a store")
	}
	good.Bootstrap = true
	s, err := Open(good)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Open(good); err == nil {
		t.Error("one directory was opened twice at the same time")
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if !Exists(dir) {
		t.Error("there is no store")
	}
	refuse(map[string]func(*Config){
		"another node":   func(c *Config) { c.NodeID = "n2" },
		"another member": func(c *Config) { c.RaftID = 77 },
		"another key":    func(c *Config) { c.Key = otherKey },
	})
	if names, _ := filepath.Glob(filepath.Join(dir, "snap", "*.snap")); len(names) != 1 {
		t.Errorf("the store has the snapshots %v, want one", names)
	}
}

func TestAnInterruptedBootstrapIsCompleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1, nil)
		cfg := g.config("n1", storetest.Dir(t))
		cfg.Bootstrap = true
		sealer, err := disk.NewSealer(testKey)
		if err != nil {
			t.Fatal(err)
		}
		// This is the state after a crash just after the log was created.
		d, err := disk.Create(cfg.Dir, disk.Identity{RaftID: 77, NodeID: "n1"}, sealer, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
		m := g.start(cfg)
		g.leader()
		m.mustPut("a")
		if m.self != 77 {
			t.Errorf("the member has the raft id %x, want 77", m.self)
		}
		m.kill()
		m = m.restart()
		g.leader()
		if m.Snapshot().Config("a") == nil {
			t.Error("an acknowledged write is lost")
		}
	})
}
