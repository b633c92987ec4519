package lab

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/retry"
)

// This file starts, finds and stops the lab's processes. They outlive the command that started them, so the lab stores
// their identities instead of relying on parent and child.

// dirVariable is in the environment of every process a lab starts, so that Remove finds also those whose pid was
// never written down.
const dirVariable = "MINISWARM_LAB_DIR"

// searchPath is the PATH of everything the lab runs: root's may lack the sbin directories the tools are in.
const searchPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// process identifies a process. A pid can be used again; a pid with its start time cannot.
type process struct {
	PID int
	// Start is when the process started, in clock ticks since the machine's boot (field 22 of /proc/PID/stat).
	Start uint64
}

// processByPID returns the identity of a running process.
func processByPID(pid int) (process, error) {
	_, start, err := stat(pid)
	if err != nil {
		return process{}, err
	}
	return process{PID: pid, Start: start}, nil
}

// staleProcess returns an identity that no living process has.
func staleProcess(p process) process {
	if p.PID == 0 {
		return p
	}
	return process{PID: p.PID, Start: ^uint64(0)}
}

// alive reports whether the process runs. A zombie does not.
func (p process) alive() bool {
	if p.PID == 0 {
		return false
	}
	state, start, err := stat(p.PID)
	return err == nil && start == p.Start && state != 'Z' && state != 'X'
}

// stat reads a process' state letter and start time.
func stat(pid int) (state byte, start uint64, err error) {
	data, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "stat"))
	if err != nil {
		return 0, 0, err
	}
	// The command name, in parentheses, may hold anything; the fields after the last one are plain.
	fields := strings.Fields(string(data[bytes.LastIndexByte(data, ')')+1:]))
	if len(fields) < 20 {
		return 0, 0, fmt.Errorf("read /proc/%d/stat: only %d fields, fewer than Linux writes", pid, len(fields))
	}
	start, err = strconv.ParseUint(fields[19], 10, 64)
	return fields[0][0], start, err
}

// kill kills the process and waits until it has exited.
func (p process) kill(ctx context.Context) error { return p.end(ctx, sigKill) }

// stop asks the process to terminate and waits until it has exited.
func (p process) stop(ctx context.Context) error { return p.end(ctx, sigTerm) }

func (p process) end(ctx context.Context, sig syscall.Signal) error {
	if !p.alive() {
		return nil
	}
	if err := signalProcess(p, sig); err != nil {
		return fmt.Errorf("cannot send a signal to process %d: %w", p.PID, err)
	}
	_ = signalProcess(p, sigCont) // a paused process cannot handle the signal
	return until(ctx, 5*time.Millisecond, func() (bool, error) { return !p.alive(), nil },
		func() error { return fmt.Errorf("process %d has not exited yet", p.PID) })
}

// startRecorded starts a process that outlives its caller. The program runs only after save has stored the process: a
// shell waits for a line until then, and exits if the caller is killed first.
func (l *Lab) startRecorded(cmd *exec.Cmd, save func(process) error) (process, error) {
	cmd.Args = append([]string{"/bin/sh", "-c", `read -r _ && exec "$@" </dev/null`, "sh", cmd.Path}, cmd.Args[1:]...)
	cmd.Path = "/bin/sh"
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return process{}, err
	}
	defer stdin.Close()
	closeInheritedOnExec()
	if err := cmd.Start(); err != nil {
		return process{}, err
	}
	// Until somebody waits for it, even a process that has ended keeps its pid.
	p, err := processByPID(cmd.Process.Pid)
	l.reap(cmd)
	if err != nil {
		return process{}, err
	}
	if err := save(p); err != nil {
		return process{}, err
	}
	_, err = io.WriteString(stdin, "\n")
	return p, err
}

// until calls done until it returns true or an error. When ctx ends first, the error is that of stuck.
func until(ctx context.Context, every time.Duration, done func() (bool, error), stuck func() error) error {
	for {
		ok, err := done()
		if ok || err != nil {
			return err
		}
		if !retry.Sleep(ctx, every) {
			return fmt.Errorf("%w: %w", stuck(), context.Cause(ctx))
		}
	}
}

// timeoutCause is the cancellation cause for a timeout that has passed.
func timeoutCause(limit time.Duration) error { return fmt.Errorf("gave up after %s", limit) }

// processesOfLab lists the processes that have the directory of a lab in their environment. It misses a process that
// is in execve(2), whose environment reads as empty.
func processesOfLab(dir string) []process {
	want := []byte(dirVariable + "=" + dir + "\x00")
	var found []process
	for _, pid := range pids() {
		env, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "environ"))
		if err != nil || !(bytes.HasPrefix(env, want) || bytes.Contains(env, append([]byte{0}, want...))) {
			continue
		}
		if p, err := processByPID(pid); err == nil && p.alive() {
			found = append(found, p)
		}
	}
	return found
}

// errExited says that a program has exited before it responded.
var errExited = errors.New("exited")

// errExitedAtOnce says that a program had ended before the lab could find its process.
var errExitedAtOnce = fmt.Errorf("the program %w right away", errExited)

// processInNamespace finds the process that has this pid in the pid namespace of init.
func processInNamespace(init process, pid int) (process, error) {
	space, err := os.Readlink(filepath.Join("/proc", strconv.Itoa(init.PID), "ns/pid"))
	if err != nil {
		return process{}, err
	}
	for _, p := range pids() {
		at := filepath.Join("/proc", strconv.Itoa(p))
		if link, err := os.Readlink(filepath.Join(at, "ns/pid")); err != nil || link != space {
			continue
		}
		status, err := os.ReadFile(filepath.Join(at, "status"))
		if err != nil {
			continue
		}
		for line := range strings.Lines(string(status)) {
			if names, ok := strings.CutPrefix(line, "NSpid:"); ok {
				if f := strings.Fields(names); f[len(f)-1] == strconv.Itoa(pid) {
					return processByPID(p)
				}
			}
		}
	}
	return process{}, errExitedAtOnce
}

func pids() []int {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil
	}
	var all []int
	for _, e := range entries {
		if pid, err := strconv.Atoi(e.Name()); err == nil {
			all = append(all, pid)
		}
	}
	return all
}

// run runs a tool and returns its output. An error contains the command and what it wrote to stderr.
func run(ctx context.Context, input string, name string, args ...string) (string, error) {
	path, err := lookTool(name)
	if err != nil {
		return "", err
	}
	cmd := exec.CommandContext(ctx, path, args...)
	cmd.Env = baseEnv()
	cmd.SysProcAttr = groupAttr() // Ctrl-C ends the operation through ctx, not its tools behind its back
	cmd.Stdin = strings.NewReader(input)
	var out, complaint bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &complaint
	if err := cmd.Run(); err != nil {
		if ctx.Err() != nil {
			err = context.Cause(ctx)
		}
		said := strings.TrimSpace(complaint.String())
		if said != "" {
			said = ": " + said
		}
		return out.String(), fmt.Errorf("%s %s: %w%s", name, strings.Join(args, " "), err, said)
	}
	return out.String(), nil
}

// baseEnv is the environment of the lab's tools, without the caller's variables.
func baseEnv() []string { return []string{"PATH=" + searchPath, "HOME=/root", "LC_ALL=C.UTF-8"} }

// tail returns the last lines of a log, for an error or a failed test.
func tail(path string, lines int) string {
	data, err := os.ReadFile(path)
	if err != nil {
		return err.Error()
	}
	all := strings.Split(strings.TrimRight(string(data), "\n"), "\n")
	if len(all) > lines {
		all = all[len(all)-lines:]
	}
	return strings.Join(all, "\n")
}
