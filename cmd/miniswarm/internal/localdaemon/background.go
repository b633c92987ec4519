// Package localdaemon starts and stops the daemon of this machine, with systemd or as a process in the background.
package localdaemon

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/joho/godotenv"

	"github.com/miniswarm/miniswarm/internal/base/retry"
)

// On a machine without systemd, the daemon is a process in the background.

const (
	settingsPath = "/etc/default/miniswarm"
	pidPath      = "/run/miniswarm.pid"
)

// ReadSettings returns the variables that the systemd unit gives to the daemon.
func ReadSettings() (map[string]string, error) {
	settings, err := godotenv.Read(settingsPath)
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) {
		return nil, fmt.Errorf("read %s: %w", settingsPath, err)
	}
	return settings, nil
}

// StartInBackground starts the daemon and returns its process id. It calls exited if the daemon exits before this
// command does.
func StartInBackground(executable, logPath string, exited func(error)) (int, error) {
	if pid := BackgroundPID(); pid != 0 {
		return pid, nil // it is still starting
	}
	settings, err := ReadSettings()
	if err != nil {
		return 0, err
	}
	logFile, err := os.OpenFile(logPath, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o640)
	if err != nil {
		return 0, fmt.Errorf("%w; choose another log file with --log-file", err)
	}
	defer logFile.Close()
	cmd := exec.Command(executable, "daemon") // without a context: it outlives this command
	cmd.Args[0], cmd.Dir = "miniswarm", "/"
	for name, value := range settings {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	cmd.Env = append(cmd.Env, os.Environ()...)
	cmd.Stdout, cmd.Stderr = logFile, logFile
	cmd.SysProcAttr = ownSession()
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	pid := cmd.Process.Pid
	go func() { // ends with the daemon or with this command
		_ = cmd.Wait() // the log says more than the exit code
		exited(fmt.Errorf("it exited immediately after logging: %s", lastLogLine(logPath)))
	}()
	if err := os.WriteFile(pidPath, fmt.Appendln(nil, pid), 0o644); err != nil {
		return pid, fmt.Errorf("%w; its process was left running: run 'kill %d' before you try again", err, pid)
	}
	return pid, nil
}

// lastLogLine returns the last line of a log of any size, or nothing if it cannot be read.
func lastLogLine(path string) []byte {
	f, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil
	}
	end := make([]byte, min(info.Size(), 4096))
	n, _ := f.ReadAt(end, info.Size()-int64(len(end)))
	end = bytes.TrimRight(end[:n], "\n")
	return end[bytes.LastIndexByte(end, '\n')+1:]
}

// BackgroundPID returns the process id of the daemon that StartInBackground started, or 0 if it has exited.
func BackgroundPID() int {
	text, _ := os.ReadFile(pidPath)
	pid, _ := strconv.Atoi(strings.TrimSpace(string(text)))
	// Another program may have the id by now.
	if args, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)); string(args) != "miniswarm\x00daemon\x00" {
		return 0
	}
	return pid
}

// ProxyRuns reports whether the reverse proxy runs. Its control socket in runDir is named after its process id.
func ProxyRuns(runDir string) bool {
	sockets, _ := os.ReadDir(runDir + "/proxy") // there is no directory without a proxy
	return slices.ContainsFunc(sockets, func(s fs.DirEntry) bool {
		name, _ := os.ReadFile("/proc/" + strings.TrimSuffix(s.Name(), ".sock") + "/comm")
		return string(name) == "miniswarm-proxy\n"
	})
}

// StopInBackground signals the daemon to stop and waits until it exits.
func StopInBackground(ctx context.Context, pid int) error {
	// ESRCH means that the daemon has just exited by itself.
	if err := terminate(pid); err != nil && !errors.Is(err, syscall.ESRCH) {
		return fmt.Errorf("send SIGTERM to its process %d: %w\n"+
			"A container or a security policy can forbid that even for root. "+
			"Run 'miniswarm stop' where the daemon was started, outside of such limits", pid, err)
	}
	for BackgroundPID() == pid {
		if !retry.Sleep(ctx, 50*time.Millisecond) {
			return ctx.Err()
		}
	}
	_ = os.Remove(pidPath) // BackgroundPID ignores a file that is left
	return nil
}
