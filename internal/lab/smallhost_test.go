package lab_test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/lab"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

// cgroupFile returns a file of vm1's cgroup, which has one name in each version of cgroups.
func cgroupFile(t *testing.T, l *lab.Lab, controller, v1, v2 string) string {
	t.Helper()
	_, at, unified := lab.Cgroup(l.Dir(), "vm1", controller)
	if unified {
		v1 = v2
	}
	text, err := os.ReadFile(filepath.Join(at, v1))
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(text))
}

// groupOf returns the cgroup of a process on vm1, relative to the host's. pid is a word for the shell.
func groupOf(t *testing.T, l *lab.Lab, controller, pid string) string {
	t.Helper()
	host, _, unified := lab.Cgroup(l.Dir(), "vm1", controller)
	line := `(?m)^\d+:(?:\w+,)*` + controller + `(?:,\w+)*:(.*)$`
	if unified {
		line = `(?m)^0::(.*)$`
	}
	groups := output(t, l, "vm1", "sh", "-c", "cat /proc/"+pid+"/cgroup")
	return strings.TrimPrefix(regexp.MustCompile(line).FindStringSubmatch(groups)[1], host+"/")
}

func TestSmallHost(t *testing.T) {
	echo, daemon := program(t, "echo"), program(t, "fakeswarm")
	l := lab.ForTest(t, lab.Options{Nodes: 1, MiniswarmBinary: daemon, Memory: 256 << 20, HostCPUs: 1})
	ctx, ref := t.Context(), image(t, l, echo)
	expect := func(when string, errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
		if limit := cgroupFile(t, l, "memory", "memory.limit_in_bytes", "memory.max"); limit != "268435456" {
			t.Errorf("%s the memory limit is %s", when, limit)
		}
		if quota := cgroupFile(t, l, "cpu", "cpu.cfs_quota_us", "cpu.max"); strings.Fields(quota)[0] != "100000" {
			t.Errorf("%s the quota is %s", when, quota)
		}
		id := output(t, l, "vm1", "docker", "run", "-d", ref, "listen", ":9000")
		container := output(t, l, "vm1", "docker", "inspect", "-f", "{{.State.Pid}}", id)
		for _, p := range []struct {
			pid, group, score string
			ownCopy           bool
		}{
			{"$(pgrep -x dockerd)", "docker", "0", true},
			{"$(pgrep -x containerd)", "containerd", "0", true},
			{"$(pgrep -n containerd-shim)", "containerd", "1", true},
			{"$(pgrep -x fakeswarm)", "miniswarm", "0", true},
			{"self", "user", "500", false},
			{container, id, "500", false},
		} {
			for _, controller := range []string{"memory", "cpu"} {
				if got := groupOf(t, l, controller, p.pid); got != p.group {
					t.Errorf("%s process %s is in the %s cgroup %s, want %s", when, p.pid, controller, got, p.group)
				}
			}
			if got := output(t, l, "vm1", "sh", "-c", "cat /proc/"+p.pid+"/oom_score_adj"); got != p.score {
				t.Errorf("%s process %s has the OOM score %s, want %s", when, p.pid, got, p.score)
			}
			file := output(t, l, "vm1", "sh", "-c", "readlink /proc/"+p.pid+"/exe")
			if p.ownCopy && !strings.HasPrefix(file, l.Dir()) {
				t.Errorf("%s process %s runs %s, which other hosts share", when, p.pid, file)
			}
		}
		if got := groupOf(t, l, "memory", "1"); got != "host" {
			t.Errorf("%s the node cannot find its limit: the first process is in %s", when, got)
		}
		// The engine's program alone has more pages in use than this.
		stat := cgroupFile(t, l, "memory", "memory.stat", "memory.stat")
		mapped := regexp.MustCompile(`(?m)^(?:total_mapped_file|file_mapped) (\d+)`).FindStringSubmatch(stat)[1]
		if n, _ := strconv.Atoi(mapped); n < 20<<20 {
			t.Errorf("%s only %s bytes of programs count as the host's", when, mapped)
		}
	}
	expect("at first")

	_, err := l.Output(ctx, "vm1", "docker", "run", ref, "grow", "300")
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != 137 {
		t.Errorf("a container that is larger than its host: %v", err)
	}
	if h, err := l.Host("vm1"); err != nil || !h.Engine || !h.Daemon {
		t.Fatalf("after the host has run out of memory: %+v, %v", h, err)
	}

	expect("after faults and restarts", l.Starve(ctx, "vm1", 0.5), l.Pause(ctx, "vm1"), l.Resume(ctx, "vm1"),
		l.StopEngine(ctx, "vm1"), l.KillDaemon(ctx, "vm1"), l.Start(ctx, "vm1"))
	expect("after a reboot", l.Fail(ctx, "vm1"), l.Start(ctx, "vm1"))

	upgrade := "cp $0 $0.new && echo upgraded >>$0.new && mv $0.new $0"
	output(t, l, "vm1", "sh", "-c", upgrade, daemon)
	expect("after an upgrade", l.StopDaemon(ctx, "vm1"), l.StartDaemon(ctx, "vm1"))
	output(t, l, "vm1", "sh", "-c", "cmp $0 /proc/$(pgrep -x fakeswarm)/exe", daemon)
}

// Options.CPUs leaves the engine alone, although Options.Memory covers it.
func TestMemoryBesideCapacity(t *testing.T) {
	l := lab.ForTest(t, lab.Options{Nodes: 1, NoDaemon: true, Memory: 256 << 20, CPUs: 0.5})
	quota := func(group string) string {
		return strings.Fields(cgroupFile(t, l, "cpu", group+"/cpu.cfs_quota_us", group+"/cpu.max"))[0]
	}
	limited := filepath.Dir(groupOf(t, l, "cpu", "1"))
	if engine := groupOf(t, l, "cpu", "$(pgrep -x dockerd)"); strings.HasPrefix(engine, limited) {
		t.Errorf("the engine is in %s, below the limit of %s", engine, limited)
	}
	if err := errors.Join(l.Starve(t.Context(), "vm1", 0.2), l.Resume(t.Context(), "vm1")); err != nil {
		t.Fatal(err)
	}
	if inner, outer := quota(limited), quota("."); inner != "50000" || outer != "-1" && outer != "max" {
		t.Errorf("the containers' quota is %s, and the host's %s", inner, outer)
	}
}

func TestSlowDisk(t *testing.T) {
	l := lab.ForTest(t, lab.Options{Nodes: 1, NoDaemon: true, DiskMiB: 160, DiskSpeed: lab.CloudDisk()})
	ctx, dir := t.Context(), filepath.Join(l.Dir(), "vm1", "miniswarm")
	for name, speed := range map[string]lab.DiskSpeed{"sync": {Sync: time.Hour}, "bytes": {BytesPerSecond: 1}} {
		if err := l.SlowDisk(ctx, "vm1", speed); err != nil {
			t.Fatal(err)
		}
		done := make(chan error, 1)
		go func() {
			_, err := l.Output(ctx, "vm1", "sh", "-c", "sleep 0.1; echo kept >$0 && sync $0", filepath.Join(dir, name))
			done <- err
		}()
		select {
		case err := <-done:
			t.Fatalf("a sync has ended at a speed of %+v: %v", speed, err)
		case <-time.After(time.Second):
		}
		if err := errors.Join(l.Resume(ctx, "vm1"), <-done); err != nil {
			t.Fatal(err)
		}
	}

	output(t, l, "vm1", "sh", "-c", "echo lost >$0/unsynced", dir)
	if err := errors.Join(l.SlowDisk(ctx, "vm1", lab.DiskSpeed{Sync: time.Hour}), l.Fail(ctx, "vm1")); err != nil {
		t.Fatal(err)
	}
	wait.For(t, "the disk's server ends with its host", func() bool {
		return exec.Command("pgrep", "-f", "^miniswarm-lab-disk "+l.Dir()+"/").Run() != nil
	})
	if err := l.Start(ctx, "vm1"); err != nil {
		t.Fatal(err)
	}
	if got := output(t, l, "vm1", "sh", "-c", "cat $0/*", dir); got != "kept\nkept" {
		t.Errorf("after a power failure, the files have %q", got)
	}
}

func TestImpossibleSmallHostsAreRefused(t *testing.T) {
	for want, opts := range map[string]lab.Options{
		"1KiB of memory: use at least 256MiB": {Memory: 1024},
		"CPUs on this machine":                {HostCPUs: -1},
		"exclude each other":                  {CPUs: 0.5, HostCPUs: 0.5},
		"needs DiskMiB":                       {DiskSpeed: lab.CloudDisk()},
	} {
		opts.NoDaemon, opts.StateDir = true, t.TempDir()
		if _, err := lab.Up(t.Context(), opts, t.Output()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}
