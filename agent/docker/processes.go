package docker

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// Processes finds the main processes of containers without the engine. Calls may be made concurrently.
type Processes interface {
	// Sees is called for a container that runs according to the engine. It reports whether pid is its process.
	Sees(containerID string, pid int) bool
	// Runs reports whether the container still runs. pid is 0 if the engine has not told it. known is false if there is
	// no way to find out.
	Runs(containerID string, pid int) (runs, known bool)
	// Signal sends a signal to the process, unless the container has exited.
	Signal(containerID string, pid int, sig syscall.Signal) error
}

// localProcesses reads /proc. A process belongs to a container if the name of its cgroup has the container's id. So a
// pid that was reused, or that the engine counts in another PID namespace, is never taken for the container.
//
// A missing process proves the end of its container only if this daemon can see the engine's processes at all. It
// learns that from containers that run, and keeps a file as the proof for its next start, which may be without engine.
type localProcesses struct {
	proc, markerFile string

	mu      sync.Mutex
	seen    bool // guarded by mu; since this start
	visible bool // guarded by mu
}

// LocalProcesses returns the processes of this machine. It keeps a file in stateDir.
func LocalProcesses(stateDir string) Processes {
	return newLocalProcesses(procfs.DefaultMountPoint, stateDir)
}

func newLocalProcesses(proc, stateDir string) *localProcesses {
	p := &localProcesses{proc: proc, markerFile: filepath.Join(stateDir, "sees-containers")}
	_, err := os.Stat(p.markerFile)
	p.visible = err == nil
	return p
}

func (p *localProcesses) Sees(containerID string, pid int) bool {
	runs, _ := p.processRuns(containerID, pid)
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.seen && runs != p.visible {
		// Without the file, a daemon that starts without engine waits for the engine.
		if p.visible = runs; runs {
			_ = os.WriteFile(p.markerFile, nil, 0o600)
		} else {
			_ = os.Remove(p.markerFile)
		}
	}
	p.seen = p.seen || runs
	return runs
}

func (p *localProcesses) Runs(containerID string, pid int) (runs, known bool) {
	p.mu.Lock()
	visible, seen := p.visible, p.seen
	p.mu.Unlock()
	if pid != 0 {
		switch runs, err := p.processRuns(containerID, pid); {
		case runs:
			return true, true
		case err != nil:
			return false, false
		case seen:
			return false, visible
		}
	}
	if !visible {
		return false, false
	}
	// After a start without engine the pid is a stored one, and the container may have been restarted since.
	pid, err := p.find(containerID)
	return pid != 0, err == nil
}

// find returns any living process of the container, or 0.
func (p *localProcesses) find(containerID string) (int, error) {
	entries, err := os.ReadDir(p.proc)
	for _, e := range entries {
		pid, notProcess := strconv.Atoi(e.Name())
		if notProcess != nil {
			continue
		}
		if in, _ := p.inContainer(containerID, pid); !in {
			continue
		}
		switch runs, err := p.processRuns(containerID, pid); {
		case runs:
			return pid, nil
		case err != nil:
			return 0, err
		}
	}
	return 0, err
}

// processKiller is an optional part of [Processes], for a container whose main process is not known.
type processKiller interface {
	// KillAny kills one process of the container, and reports whether it had one.
	KillAny(containerID string) (found bool, err error)
}

func (p *localProcesses) KillAny(containerID string) (found bool, err error) {
	pid, err := p.find(containerID)
	if pid == 0 {
		return false, err
	}
	return true, p.Signal(containerID, pid, syscall.SIGKILL)
}

// signalInspector is an optional part of [Processes].
type signalInspector interface {
	// Catches reports whether the container's program has a handler for a signal. pid is its main process.
	Catches(containerID string, pid int, sig syscall.Signal) bool
}

// inits are the programs that only pass signals on to their child. The first one is that of "init: true".
var inits = []string{"docker-init", "tini", "tini-static", "dumb-init", "catatonit"}

func (p *localProcesses) Catches(containerID string, pid int, sig syscall.Signal) bool {
	if in, _ := p.inContainer(containerID, pid); !in {
		return false
	}
	read := func(name string) string { // a process that has exited has no handler
		data, _ := os.ReadFile(filepath.Join(p.proc, strconv.Itoa(pid), name))
		return strings.TrimSpace(string(data))
	}
	if slices.Contains(inits, read("comm")) {
		oldest, _, _ := strings.Cut(read(fmt.Sprintf("task/%d/children", pid)), " ") // the others are adopted orphans
		child, err := strconv.Atoi(oldest)
		return err == nil && p.Catches(containerID, child, sig)
	}
	var caught uint64 // has bit n-1 for signal n, see proc_pid_status(5)
	_, line, _ := strings.Cut(read("status"), "\nSigCgt:")
	_, err := fmt.Sscanf(line, "%x", &caught)
	return err == nil && caught&(1<<(sig-1)) != 0
}

// processRuns reports whether pid is a living process of the container.
func (p *localProcesses) processRuns(containerID string, pid int) (runs bool, err error) {
	all, err := procfs.NewFS(p.proc)
	if err != nil {
		return false, fmt.Errorf("read the list of processes: %v", err)
	}
	process, err := all.Proc(pid)
	if err != nil {
		return false, ignoreExited(err)
	}
	stat, err := process.Stat()
	if err != nil {
		return false, ignoreExited(err)
	}
	in, err := p.inContainer(containerID, pid)
	switch {
	case stat.State != "Z":
		return in, err
	case stat.NumThreads > 1 && !in:
		// Only the first thread has ended. cgroup v1 shows such a thread in no container.
		return false, errors.New("the process has no cgroup")
	}
	return stat.NumThreads > 1, nil
}

func (p *localProcesses) inContainer(containerID string, pid int) (bool, error) {
	groups, err := os.ReadFile(filepath.Join(p.proc, strconv.Itoa(pid), "cgroup"))
	return containerID != "" && bytes.Contains(groups, []byte(containerID)), ignoreExited(err)
}

// ignoreExited returns nil for an error that only says that a process has exited.
func ignoreExited(err error) error {
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ESRCH) || errors.Is(err, os.ErrProcessDone) {
		return nil
	}
	return err
}

func (p *localProcesses) Signal(containerID string, pid int, sig syscall.Signal) error {
	// From Linux 5.3 on this holds a pidfd, so the signal reaches the process that is checked below, or none.
	process, err := os.FindProcess(pid)
	if err != nil {
		return err
	}
	defer process.Release()
	if runs, err := p.processRuns(containerID, pid); !runs {
		return err
	}
	return ignoreExited(process.Signal(sig))
}

// signalNamed returns the signal that the engine knows by a name or number, SIGTERM by default.
func signalNamed(name string) syscall.Signal {
	const firstRealTime = 34 // SIGRTMIN of the C library; images with systemd stop at SIGRTMIN+3
	name = strings.TrimPrefix(strings.ToUpper(name), "SIG")
	offset, realTime := strings.CutPrefix(name, "RTMIN+")
	switch n, err := strconv.Atoi(offset); {
	case err == nil && realTime:
		return syscall.Signal(firstRealTime + n)
	case err == nil && n > 0:
		return syscall.Signal(n)
	}
	return cmp.Or(unix.SignalNum("SIG"+name), syscall.SIGTERM)
}
