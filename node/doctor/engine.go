package doctor

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/docker/docker/api/types/system"
	"github.com/docker/docker/api/types/versions"
	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/health/timedcheck"
)

// This file has the checks of 'miniswarm doctor' for Docker Engine. A finding is Good, a Note, Bad (a warning) or
// Broken (a failure).

const (
	// engineTimeout is longer than the time after which the cluster gives up on an engine, so it marks a failure.
	engineTimeout = timedcheck.ResponseLimit
	// oldestEngine is the first supported version of Docker Engine.
	oldestEngine = "20.10"
)

// engine checks the Docker Engine.
func (m Machine) engine(ctx context.Context) []problems.Finding {
	const check = "engine"
	ctx, cancel := context.WithTimeout(ctx, engineTimeout)
	defer cancel()
	info, err := m.Engine(ctx)
	if err != nil && !engineclient.ValidAddress(m.EngineHost) {
		return []problems.Finding{problems.Fail(check,
			"Set --engine (MINISWARM_ENGINE in /etc/default/miniswarm) to unix:///PATH or tcp://HOST:PORT.",
			"%q is not a valid Docker Engine address", m.EngineHost)}
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return []problems.Finding{problems.Fail(check,
			"1. "+timedcheck.Hint+" 2. If the machine is idle, read the engine's log "+
				"('journalctl -u docker'), and restart the engine.",
			"the Docker Engine at %s is overloaded or hangs: a request timed out after %s%s",
			m.EngineHost, engineTimeout, timedcheck.Load())}
	}
	if err != nil {
		reason := strings.TrimPrefix(err.Error(), engineclient.ErrUnavailable.Error()+": ") // which repeats the message
		return []problems.Finding{problems.Fail(check,
			"1. Start it: 'systemctl start docker'. 2. If that fails, read its log: "+
				"'journalctl -u docker'.", "the Docker Engine at %s is not responding: %s", m.EngineHost, reason)}
	}
	out := []problems.Finding{problems.Pass(check, "version %s, storage driver %s, cgroup v%s (%s), %s",
		info.ServerVersion, info.Driver,
		cmp.Or(info.CgroupVersion, "1"), info.CgroupDriver, liveRestore(info))}
	if versions.LessThan(info.ServerVersion, oldestEngine) {
		out = append(out, problems.Warn(check, "Upgrade it to "+oldestEngine+" or newer.",
			"the engine is version %s", info.ServerVersion))
	}
	if info.Driver == "vfs" {
		out = append(out, problems.Warn(check, "Use the storage driver overlay2: see Docker's documentation.",
			"the storage driver is vfs, which copies every image for every container"))
	}
	if !info.MemoryLimit { // no warning: a cluster that sets no limits is healthy, and doctor would always fail
		out = append(out,
			problems.Note(check, "the engine cannot limit memory, so it ignores the memory limits of services; "+
				"if you set any, add cgroup_enable=memory to the kernel's command line "+
				"(/boot/firmware/cmdline.txt on Raspberry Pi OS), and reboot"))
	}
	out = append(out, EngineFindings(info, m.EngineHost)...)
	if m.DataPlane && engineclient.Rootless(info) {
		out = append(out,
			problems.Fail(check, "In /etc/default/miniswarm on that node, set MINISWARM_ENGINE to the socket "+
				"of an engine that runs as root, or do without published ports and overlay networks: "+
				"set MINISWARM_NO_DATA_PLANE=true. Then run 'miniswarm stop && miniswarm start'.",
				"the engine is rootless, so published ports and overlay networks cannot reach its containers"))
	}
	out = append(out, m.engineDisks(engineDirs(info, containerdConfig))...)
	if IsSnap(info) { // it always has its own mounts, whatever its systemd unit says
		return out
	}
	return append(out, m.mounts()...)
}

func liveRestore(info system.Info) string {
	if info.LiveRestoreEnabled {
		return "live-restore is on"
	}
	return "live-restore is off: containers stop when the engine restarts"
}

// engineDir returns where the engine keeps images and containers. If the engine does not respond, that is the default
// directory.
func (m Machine) engineDir(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, engineTimeout)
	defer cancel()
	if info, err := m.Engine(ctx); err == nil && info.DockerRootDir != "" {
		return engineDirs(info, containerdConfig)[0]
	}
	return "/var/lib/docker"
}

// mounts checks whether the engine sees the mounts of this machine's processes. Secrets depend on it.
func (m Machine) mounts() []problems.Finding {
	const check = "mounts"
	path, ok := strings.CutPrefix(m.EngineHost, "unix://")
	if !ok {
		return []problems.Finding{problems.Warn(check,
			"In /etc/default/miniswarm on that node, set MINISWARM_ENGINE to a unix socket "+
				"such as unix:///var/run/docker.sock, then run 'miniswarm stop && miniswarm start'.",
			"the engine at %s may be on another machine, where containers cannot get their secrets", m.EngineHost)}
	}
	pid, err := socketServer(path)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return []problems.Finding{timedcheck.TimedOut(check, "the mounts check timed out%s", timedcheck.Load())}
	}
	if err != nil || pid == 0 {
		return nil // not running, or in another PID namespace
	}
	theirs, err := os.Readlink("/proc/" + strconv.Itoa(pid) + "/ns/mnt")
	ours, err2 := os.Readlink("/proc/self/ns/mnt")
	switch {
	case err != nil || err2 != nil:
		return nil
	case theirs != ours:
		return []problems.Finding{problems.Warn(check, "Run miniswarm in the engine's mount namespace: remove PrivateTmp=, "+
			"ProtectSystem=, PrivateMounts= and the like from the systemd units of miniswarm and docker, "+
			"and restart those that changed.",
			"the engine (process %d) is in another mount namespace, so containers may not get their secrets", pid)}
	}
	return []problems.Finding{problems.Pass(check,
		"the engine shares miniswarm's mounts, so containers can get their secrets")}
}

// socketServer returns the process that responds on the engine's socket, 0 if it is in another PID namespace.
// SO_PEERCRED would return the process that has opened the socket, which is systemd for docker.socket.
func socketServer(path string) (pid int, err error) {
	dialer := net.Dialer{Timeout: engineTimeout, Control: func(_, _ string, c syscall.RawConn) (err error) {
		controlErr := c.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_PASSCRED, 1) })
		return errors.Join(controlErr, err)
	}}
	conn, err := dialer.Dial("unix", path)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(engineTimeout)); err != nil {
		return 0, err
	}
	if _, err := io.WriteString(conn, "GET /_ping HTTP/1.0\r\n\r\n"); err != nil {
		return 0, err
	}
	control := make([]byte, unix.CmsgSpace(unix.SizeofUcred))
	_, n, _, _, err := conn.(*net.UnixConn).ReadMsgUnix(make([]byte, 1024), control)
	if err != nil {
		return 0, err
	}
	messages, err := unix.ParseSocketControlMessage(control[:n])
	if err != nil || len(messages) == 0 {
		return 0, err
	}
	sender, err := unix.ParseUnixCredentials(&messages[0])
	if err != nil {
		return 0, err
	}
	return int(sender.Pid), nil
}
