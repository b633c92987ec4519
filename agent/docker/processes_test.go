package docker

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

// writeProcess adds a process to a directory that stands for /proc.
func writeProcess(t *testing.T, proc string, pid int, state string, threads int, cgroup string) {
	dir := filepath.Join(proc, strconv.Itoa(pid))
	stat := fmt.Sprintf("%d (web) %s %s%d %s", pid, state, strings.Repeat("0 ", 16), threads, strings.Repeat("0 ", 32))
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{"stat": stat, "cgroup": "0::" + cgroup + "\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func TestProcessesAreKnownByTheirCgroup(t *testing.T) {
	proc, state := t.TempDir(), t.TempDir()
	writeProcess(t, proc, 10, "S", 1, "/system.slice/docker-alive.scope")
	writeProcess(t, proc, 11, "S", 1, "/user.slice")
	writeProcess(t, proc, 12, "Z", 1, "/docker/zombie")
	writeProcess(t, proc, 13, "Z", 4, "/docker/threads")
	writeProcess(t, proc, 14, "Z", 4, "/")
	p := newLocalProcesses(proc, state)
	if _, known := p.Runs("ended", 99); known {
		t.Error("a daemon that has never seen a container's process is sure that one has ended")
	}
	if !p.Sees("alive", 10) || p.Sees("ended", 99) {
		t.Error("Sees is wrong")
	}
	p = newLocalProcesses(proc, state) // the daemon restarts
	for _, tc := range []struct {
		id          string
		pid         int
		runs, known bool
	}{
		{"alive", 10, true, true}, {"alive", 0, true, true}, {"ended", 99, false, true}, {"ended", 0, false, true},
		{"alive", 99, true, true}, {"alive", 11, true, true}, {"zombie", 0, false, true},
		{"reused", 11, false, true}, {"zombie", 12, false, true}, {"threads", 13, true, true}, {"v1", 14, false, false},
	} {
		if runs, known := p.Runs(tc.id, tc.pid); runs != tc.runs || known != tc.known {
			t.Errorf("%+v: runs %t, known %t", tc, runs, known)
		}
	}
	p.Sees("elsewhere", 11) // the daemon has moved to another PID namespace
	if _, known := newLocalProcesses(proc, state).Runs("elsewhere", 11); known {
		t.Error("a daemon in another PID namespace is sure that a container has ended")
	}
}

func TestSignalsReachOnlyTheContainer(t *testing.T) {
	child := exec.CommandContext(t.Context(), "sleep", "600")
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	proc, pid := t.TempDir(), child.Process.Pid
	writeProcess(t, proc, pid, "S", 1, "/docker/mine")
	p := newLocalProcesses(proc, t.TempDir())
	if err := p.Signal("other", pid, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	if err := p.Signal("mine", pid, signalNamed("")); err != nil {
		t.Fatal(err)
	}
	if err := child.Wait(); err == nil || child.ProcessState.Sys().(syscall.WaitStatus).Signal() != syscall.SIGTERM {
		t.Errorf("the process ended with %v", err)
	}
	for name, want := range map[string]syscall.Signal{"SIGQUIT": 3, "int": 2, "9": 9, "SIGRTMIN+3": 37} {
		if got := signalNamed(name); got != want {
			t.Errorf("%s is signal %d", name, got)
		}
	}
}

func TestCatches(t *testing.T) {
	proc := t.TempDir()
	add := func(pid int, name, caught, children string) {
		for file, text := range map[string]string{
			"cgroup": "0::/system.slice/docker-abc.scope\n",
			"comm":   name + "\n",
			"status": "Name:\t" + name + "\nSigIgn:\t0000000000004000\nSigCgt:\t" + caught + "\nCapInh:\t00\n",

			fmt.Sprintf("task/%d/children", pid): children,
		} {
			path := filepath.Join(proc, fmt.Sprint(pid), file)
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
	}
	const none, term, all = "0000000000010002", "0000000000014002", "fffffffe7fc1feff"
	add(1, "celery", term, "")
	add(2, "sh", none, "1 ")
	add(3, "docker-init", none, "4 2 ")
	add(4, "tini", none, "1 ")
	add(5, "dumb-init", all, "2 1 ")
	add(6, "tini", all, "")
	add(7, "app", all, "")
	p := newLocalProcesses(proc, t.TempDir())
	for pid, want := range map[int]bool{1: true, 2: false, 3: true, 5: false, 6: false, 7: true, 8: false} {
		if got := p.Catches("abc", pid, syscall.SIGTERM); got != want {
			t.Errorf("process %d catches SIGTERM: %t, want %t", pid, got, want)
		}
	}
	if p.Catches("other", 1, syscall.SIGTERM) || p.Catches("abc", 1, syscall.SIGQUIT) {
		t.Error("the handler counts for another container or signal")
	}
}
