package doctor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/api/types/system"

	"github.com/miniswarm/miniswarm/internal/health/problems"
)

// has looks for a finding. A finding that is not ok must come with a hint.
func has(fs []problems.Finding, check string, level problems.Level, says string) bool {
	return slices.ContainsFunc(fs, func(f problems.Finding) bool {
		return f.Check == check && f.Level == level && strings.Contains(f.Says, says) &&
			(level == problems.Ok) == (f.Cure == "")
	})
}

func TestEngine(t *testing.T) {
	good := system.Info{
		ServerVersion: "28.5.2", Driver: "overlay2", CgroupVersion: "2", CgroupDriver: "systemd", LiveRestoreEnabled: true,
		MemoryLimit: true,
	}
	old, slow, inSwarm, rootless, unlimited := good, good, good, good, good
	unlimited.MemoryLimit = false
	rootless.SecurityOptions = []string{"name=seccomp,profile=builtin", "name=rootless"}
	old.ServerVersion, slow.Driver = "19.03.1", "vfs"
	inSwarm.Swarm.LocalNodeState = swarm.LocalNodeStateActive
	for _, c := range []struct {
		name  string
		info  system.Info
		err   error
		level problems.Level
		says  string
	}{
		{"good", good, nil, problems.Ok, "version 28.5.2, storage driver overlay2, cgroup v2 (systemd), live-restore is on"},
		{"stopped", system.Info{}, errors.New("connection refused"), problems.Failure,
			"is not responding: connection refused"},
		{"an old version", old, nil, problems.Warning, "19.03.1"},
		{"the storage driver vfs", slow, nil, problems.Warning, "vfs"},
		{"no memory controller", unlimited, nil, problems.Ok, "add cgroup_enable=memory"},
		{"rootless", rootless, nil, problems.Failure, "rootless"},
		{"in a Docker Swarm", inSwarm, nil, problems.Failure, "Docker Swarm"},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := Machine{
				StateDir:   t.TempDir(),
				DataPlane:  true,
				EngineHost: "unix:///nowhere",
				Engine:     func(context.Context) (system.Info, error) { return c.info, c.err },
			}
			if fs := m.engine(t.Context()); !has(fs, "engine", c.level, c.says) || problems.Worst(fs) != c.level {
				t.Errorf("%+v", fs)
			}
		})
	}
}

func TestSnapIsNamedInsteadOfItsMounts(t *testing.T) {
	snap := system.Info{
		ServerVersion: "28.4.0", MemoryLimit: true, DockerRootDir: "/var/snap/docker/common/var-lib-docker",
	}
	m := Machine{
		StateDir:   t.TempDir(),
		EngineHost: "tcp://nowhere:2375", // the check of mounts would warn
		Engine:     func(context.Context) (system.Info, error) { return snap, nil },
	}
	if fs := m.engine(t.Context()); !has(fs, "engine", problems.Warning, "snap") ||
		has(fs, "mounts", problems.Warning, "") {
		t.Errorf("%+v", fs)
	}
}

func TestInvalidEngineAddress(t *testing.T) {
	fail := func(context.Context) (system.Info, error) { return system.Info{}, errors.New("failed") }
	for _, host := range []string{"/nowhere", "tcp://localhost:237S", "ssh://nowhere"} {
		fs := Machine{EngineHost: host, Engine: fail}.engine(t.Context())
		if !has(fs, "engine", problems.Failure, "not a valid Docker Engine address") || !strings.Contains(fs[0].Cure,
			"--engine") {
			t.Errorf("%s: %+v", host, fs)
		}
	}
}

func TestForwardingHintSurvivesAReboot(t *testing.T) {
	root := t.TempDir()
	if err := os.CopyFS(root, fstest.MapFS{"net/ipv4/ip_forward": {Data: []byte("0\n")}}); err != nil {
		t.Fatal(err)
	}
	if found := fmt.Sprintf("%+v", settings(root)); !strings.Contains(found, "/etc/sysctl.d/") {
		t.Errorf("the hint names no persistent setting: %s", found)
	}
}

func TestKernelSettings(t *testing.T) {
	const forward, filter = "net/ipv4/ip_forward", "net/ipv4/conf/all/rp_filter"
	const tracked, trackedMax = "net/netfilter/nf_conntrack_count", "net/netfilter/nf_conntrack_max"
	for _, c := range []struct {
		name  string
		files map[string]string
		level problems.Level
		says  string
	}{
		{"good", map[string]string{forward: "1\n", filter: "2\n"}, problems.Ok, "ip_forward 1, rp_filter 2"},
		{"no forwarding", map[string]string{forward: "0\n"}, problems.Failure, `net.ipv4.ip_forward is "0"`},
		{"unreadable", nil, problems.Failure, "cannot read net.ipv4.ip_forward"},
		{"many connections", map[string]string{forward: "1", tracked: "95", trackedMax: "100"},
			problems.Warning, "tracks 95 connections, and its limit is 100"},
	} {
		t.Run(c.name, func(t *testing.T) {
			root := t.TempDir()
			for name, content := range c.files {
				path := filepath.Join(root, name)
				err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(content), 0o600))
				if err != nil {
					t.Fatal(err)
				}
			}
			if fs := settings(root); !has(fs, "settings", c.level, c.says) || problems.Worst(fs) != c.level {
				t.Errorf("%+v", fs)
			}
		})
	}
}

func TestStateDirectory(t *testing.T) {
	m := Machine{StateDir: filepath.Join(t.TempDir(), "none")}
	if fs := m.disk(t.Context()); !has(fs, "disk", problems.Ok, "does not exist yet") {
		t.Errorf("%+v", fs)
	}
	m.StateDir = t.TempDir()
	agent := filepath.Join(m.StateDir, "agent")
	err := errors.Join(os.Mkdir(agent, 0o700), os.WriteFile(filepath.Join(agent, "tasks.db.damaged"), nil, 0o600))
	if err != nil {
		t.Fatal(err)
	}
	if fs := m.damagedFiles(); !has(fs, "state", problems.Warning, "tasks.db.damaged") {
		t.Errorf("%+v", fs)
	}
	isLatency := func(f problems.Finding) bool { return f.Check == "disk latency" && strings.Contains(f.Says, "4 KiB") }
	if fs := m.disk(t.Context()); !slices.ContainsFunc(fs, isLatency) {
		t.Errorf("%+v", fs)
	}
	for _, memoryFull := range []bool{false, true} {
		f := latencyFinding("disk latency", warningLatency, memoryFull)
		if strings.Contains(f.Cure, "memory") != memoryFull || strings.Contains(f.Cure, "faster disk") == memoryFull {
			t.Errorf("memory full %t: %+v", memoryFull, f)
		}
	}
	left, err := filepath.Glob(filepath.Join(m.StateDir, ".doctor*"))
	if err != nil || len(left) > 0 {
		t.Errorf("left: %v, %v", left, err)
	}
}

func TestEngineDisk(t *testing.T) {
	m := Machine{StateDir: t.TempDir(), EngineHost: "unix:///nowhere"}
	if fs := m.engineDisk("/proc"); !has(fs, "engine disk", problems.Failure,
		"0 B free") { // /proc never has free space
		t.Errorf("%+v", fs)
	}
	for _, root := range []string{"", m.StateDir, "/none"} {
		if fs := m.engineDisk(root); len(fs) > 0 {
			t.Errorf("%q: %+v", root, fs)
		}
	}
	m.EngineHost = "tcp://192.0.2.1:2375"
	if fs := m.engineDisk("/proc"); len(fs) > 0 {
		t.Errorf("an engine on another machine: %+v", fs)
	}
}

func TestWorstFindingsComeFirst(t *testing.T) {
	fs := []problems.Finding{problems.Pass("a", "1"), problems.Warn("b", "x", "2"), problems.Fail("c", "x", "3"),
		problems.Warn("d", "x", "4"), problems.Pass("e", "5")}
	problems.Sort(fs)
	var order string
	for _, f := range fs {
		order += f.Check
	}
	if order != "cbdae" {
		t.Error(order)
	}
	if problems.Worst(nil, fs[3:]) != problems.Ok || problems.Worst(fs[1:2], fs[3:]) != problems.Warning ||
		problems.Worst(fs[3:], fs) != problems.Failure {
		t.Error("worst")
	}
}

func TestSlowEngineIsNotStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		examine := func(takes time.Duration) []problems.Finding {
			info := func(ctx context.Context) (system.Info, error) {
				select {
				case <-time.After(takes):
				case <-ctx.Done():
				}
				return system.Info{ServerVersion: "28.5.2"}, ctx.Err()
			}
			dir := t.TempDir()
			return Machine{StateDir: dir + "/none", EngineHost: "unix://" + dir + "/none", Engine: info}.Examine(t.Context())
		}
		if fs := examine(12 * time.Second); problems.Worst(fs) != problems.Ok {
			t.Errorf("a slow engine: %+v", fs)
		}
		if fs := examine(time.Hour); !has(fs, "engine", problems.Failure, "timed out after 20s (load average") ||
			strings.Contains(fmt.Sprint(fs), "systemctl start") {
			t.Errorf("an engine that hangs: %+v", fs)
		}
	})
}
