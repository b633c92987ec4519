package lab

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// This file boots a simulated host of the lab: first an init process in new namespaces, then dockerd and the miniswarm
// daemon. "The machine" is the real computer that runs all hosts, and "the record" is the lab's state file, lab.json.

// boot starts the host's first process in new namespaces and connects it to the lab's switch (network.go). After a
// failure, nothing runs.
func (l *Lab) boot(ctx context.Context, h hostRecord) (_ hostRecord, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, bootTimeout, tooSlow(bootTimeout))
	defer cancel()
	if err := l.fabric().check(); err != nil {
		return h, hintedError{fmt.Errorf("host %s did not boot: %w; "+
			"`miniswarm lab up %s` replaces the lab with a new, empty one", h.Name, err, flagsOf(l.dir))}
	}
	if err := errors.Join(l.writeHostFiles(h), l.prepareDisk(ctx, h)); err != nil {
		return h, fmt.Errorf("host %s did not boot: %w", h.Name, err)
	}
	if err := l.fabric().unplug(ctx, h); err != nil { // a veth pair that a killed run left
		return h, fmt.Errorf("host %s did not boot, because its old network link was not removed: %w", h.Name, err)
	}
	ready, err := l.startInit(ctx, &h)
	if err != nil {
		return h, fmt.Errorf("host %s did not boot: %w", h.Name, err)
	}
	defer ready.Close()
	defer func() {
		if err != nil {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), bootTimeout)
			defer cancel()
			err = errors.Join(err, h.Init.kill(ctx))
		}
	}()
	if deadline, ok := ctx.Deadline(); ok {
		_ = ready.SetReadDeadline(deadline)
	}
	word := make([]byte, len("ready"))
	if _, err := io.ReadFull(ready, word); err != nil {
		log := l.path(h.Name, bootLog)
		failure := withLog(fmt.Errorf("host %s did not boot: its init process did not become ready", h.Name), log)
		if strings.Contains(tail(log, 2), "overlay") {
			failure = withHint(failure, hintOverlay)
		}
		return h, failure
	}
	if err := l.limitMemory(h); err != nil {
		return h, fmt.Errorf("host %s did not get its memory limit: %w", h.Name, err)
	}
	if err := l.limitCapacity(h); err != nil {
		return h, fmt.Errorf("host %s did not get its capacity of %v CPUs: %w", h.Name, l.opts.CPUs+l.opts.HostCPUs, err)
	}
	if err := l.makeUnits(h); err != nil {
		return h, fmt.Errorf("host %s did not boot: %w", h.Name, err)
	}
	if err := l.fabric().plug(ctx, h); err != nil {
		return h, fmt.Errorf("host %s did not boot: %w", h.Name, err)
	}
	return h, nil
}

// startInit starts boot.sh in new namespaces and enters it into h and the record. The pipe it returns says "ready"
// when the host is set up, and ends without it when that failed.
func (l *Lab) startInit(ctx context.Context, h *hostRecord) (*os.File, error) {
	log, err := os.OpenFile(l.path(h.Name, bootLog), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	ready, signal, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer signal.Close()
	cmd := exec.Command("/bin/sh", l.path(bootFile), h.Name, l.path(h.Name))
	cmd.Dir = "/"
	cmd.Env = l.environment()
	cmd.Stdout, cmd.Stderr = log, log
	cmd.ExtraFiles = []*os.File{signal}
	if l.opts.DiskSpeed != (DiskSpeed{}) {
		connection, mounted, err := l.startDiskServer(*h, log)
		if err != nil {
			ready.Close()
			return nil, err
		}
		defer connection.Close()
		defer mounted.Close()
		cmd.Args, cmd.ExtraFiles = append(cmd.Args, "fuse"), append(cmd.ExtraFiles, connection, mounted)
	}
	cmd.SysProcAttr = hostAttr()
	var saveErr error
	if _, err := l.startRecorded(cmd, func(p process) error {
		h.Init, h.Engine, h.Daemon, h.Cut = p, process{}, process{}, false
		saveErr = l.updateHost(ctx, h.Name, func(stored *hostRecord) { *stored = *h })
		return saveErr
	}); err != nil {
		ready.Close()
		if saveErr != nil {
			return nil, saveErr
		}
		if errors.Is(err, fs.ErrPermission) {
			err = withHint(err, hintPrivileges)
		}
		return nil, fmt.Errorf("start the host's first process in new namespaces: %w", err)
	}
	return ready, nil
}

// writeHostFiles writes the files of the host's disk that are missing: all of them before the first boot.
func (l *Lab) writeHostFiles(h hostRecord) error {
	upper := l.path(h.Name, "etc", "upper")
	for _, dir := range []string{filepath.Join(upper, "docker"), l.path(h.Name, "etc", "work"),
		l.path(h.Name, "docker"), l.path(h.Name, stateDir), l.path(h.Name, programsDir)} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return err
		}
	}
	// The machine's own engine configuration and key are not the host's.
	if err := hideLower(filepath.Join(upper, "docker")); err != nil {
		return err
	}
	names, err := l.hostsFile()
	if err != nil {
		return err
	}
	id := make([]byte, 16)
	_, _ = rand.Read(id) // never fails
	for name, content := range map[string]string{
		"hosts":    names,
		"hostname": h.Name + "\n",
		// There is no DNS server and no firewall, so a query is refused at once. Without a response, each lookup of an
		// unknown name would take ten seconds.
		"resolv.conf": fmt.Sprintf("nameserver %s\noptions timeout:1 attempts:1\n", l.fabric().switchIP()),
		"machine-id":  hex.EncodeToString(id) + "\n",
	} {
		path := filepath.Join(upper, name)
		if _, err := os.Lstat(path); err == nil {
			continue
		}
		if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// startEngine starts dockerd unless it runs, and waits until it responds.
func (l *Lab) startEngine(ctx context.Context, h hostRecord) error {
	if !h.Engine.alive() {
		if err := awaitEngineReaped(ctx, h); err != nil {
			return fmt.Errorf("cannot start the engine on %s: %w", h.Name, err)
		}
		programs, err := l.ownEngine(ctx, h)
		if err != nil {
			return fmt.Errorf("cannot start the engine on %s: %w", h.Name, err)
		}
		args := append(engineCommand(programs, l.opts.EngineEnv),
			"--host", "unix://"+l.path(h.Name, engineSocket), "--host", "unix:///run/docker.sock",
			"--data-root", l.path(h.Name, "docker"), "--exec-root", "/run/docker", "--pidfile", enginePIDFile,
			"--insecure-registry", l.subnet.String(),
			"--exec-opt", "native.cgroupdriver=cgroupfs", "--cgroup-parent", l.containersGroup(h),
		)
		if usesContainerdStore(engineVersion(ctx, h.EngineDir), l.path(h.Name, "docker"), l.opts.EngineArgs) {
			args = append(args, "--feature", "containerd-snapshotter=true")
		}
		p, err := l.spawn(ctx, h, engineUnit, engineLog, append(args, l.opts.EngineArgs...))
		if err != nil {
			return fmt.Errorf("cannot start the engine on %s: %w", h.Name, err)
		}
		h.Engine = p
		if err := l.updateHost(ctx, h.Name, func(h *hostRecord) {
			h.dropFaultsOfDead()
			h.Engine = p
		}); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeoutCause(ctx, engineTimeout, timeoutCause(engineTimeout))
	defer cancel()
	if err := l.waitForAPI(ctx, h.Engine, "engine", h.Name, engineSocket, engineLog); err != nil {
		return err
	}
	return l.separateContainerd(h)
}

// enginePIDFile is a path inside a host.
const enginePIDFile = "/run/docker.pid"

// awaitEngineReaped waits until the process in the engine's pid file is gone. A killed engine leaves that file, and the
// next one refuses to start as long as the pid exists, even as a zombie.
func awaitEngineReaped(ctx context.Context, h hostRecord) error {
	text, _ := os.ReadFile(innerPath(h, enginePIDFile))
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		return nil // no engine was killed
	}
	ctx, cancel := context.WithTimeoutCause(ctx, engineTimeout, timeoutCause(engineTimeout))
	defer cancel()
	return until(ctx, 5*time.Millisecond, func() (bool, error) {
		_, err := os.Stat(innerPath(h, "/proc/"+strconv.Itoa(pid)))
		return err != nil, nil
	}, func() error { return fmt.Errorf("the previous engine, process %d of the host, has not ended", pid) })
}

// startDaemon starts the miniswarm daemon unless it runs, and waits until the daemon responds. A daemon that is ending
// may still look alive, so startDaemon looks twice.
func (l *Lab) startDaemon(ctx context.Context, h hostRecord) error {
	ran := h.Daemon.alive()
	err := l.daemonUp(ctx, h)
	if err != nil && ran && !h.Daemon.alive() {
		err = l.daemonUp(ctx, h)
	}
	return err
}

func (l *Lab) daemonUp(ctx context.Context, h hostRecord) error {
	if !h.Daemon.alive() {
		if _, err := os.Stat(l.opts.MiniswarmBinary); err != nil {
			return withHint(fmt.Errorf("cannot start the miniswarm daemon on %s: %w", h.Name, err),
				"The lab was created with the miniswarm binary at that path. Put it back, then try again.")
		}
		if err := l.awaitStateLock(ctx, h); err != nil {
			return fmt.Errorf("cannot start the miniswarm daemon on %s: %w", h.Name, err)
		}
		binary, err := l.ownMiniswarm(ctx, h)
		if err != nil {
			return fmt.Errorf("cannot start the miniswarm daemon on %s: %w", h.Name, err)
		}
		args := []string{
			binary, "daemon",
			"--engine", "unix://" + l.path(h.Name, engineSocket), "--socket", l.path(h.Name, daemonSocket),
			"--state-dir", l.path(h.Name, stateDir),
		}
		// On a cloud's network, and on a host that was moved, the daemon must find its address by itself.
		if l.opts.Network != networkCloud && !h.Home.IsValid() {
			args = append(args, "--listen-addr", netip.AddrPortFrom(h.Addr, clusterPort).String(), "--advertise-addr",
				h.Addr.String())
		}
		p, err := l.spawnWithClock(ctx, h, daemonUnit, daemonLog, append(args, l.opts.DaemonArgs...))
		if err != nil {
			return fmt.Errorf("cannot start the miniswarm daemon on %s: %w", h.Name, err)
		}
		h.Daemon = p
		if err := l.updateHost(ctx, h.Name, func(h *hostRecord) {
			h.dropFaultsOfDead()
			h.Daemon = p
		}); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeoutCause(ctx, daemonTimeout, timeoutCause(daemonTimeout))
	defer cancel()
	return l.waitForAPI(ctx, h.Daemon, "miniswarm daemon", h.Name, daemonSocket, daemonLog)
}

// awaitStateLock waits until a daemon that is ending releases its state directory. Its threads may live a little longer
// than its main process.
func (l *Lab) awaitStateLock(ctx context.Context, h hostRecord) error {
	path := innerPath(h, l.path(h.Name, stateDir, daemonLock))
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return nil // there was none yet
	}
	ctx, cancel := context.WithTimeoutCause(ctx, endTimeout,
		hintedError{fmt.Errorf("the host's previous daemon is still running after %s; "+
			"turn the host off with 'miniswarm lab fail %s %s', then start it again",
			endTimeout, h.Name, flagsOf(l.dir))})
	defer cancel()
	unlock, err := lock(ctx, path)
	if err != nil {
		return err
	}
	unlock()
	return nil
}

// spawn starts a program inside a host as a child of the host's first process, its output appended to a log.
func (l *Lab) spawn(ctx context.Context, h hostRecord, u unit, log string, argv []string) (process, error) {
	args := append([]string{"-t", strconv.Itoa(h.Init.PID), "-m", "-u", "-i", "-n", "-p", "--",
		"/bin/sh", "-c", `cd /; log=$1; shift; setsid "$@" </dev/null >>"$log" 2>&1 & echo $!`, "sh",
		l.path(h.Name, log)}, l.inUnit(h, u, argv)...)
	path, err := lookTool("nsenter")
	if err != nil {
		return process{}, err
	}
	cmd := exec.CommandContext(ctx, path, args...)
	cmd.Env = l.environment()
	cmd.SysProcAttr = groupAttr()
	closeInheritedOnExec()
	var complaint bytes.Buffer
	cmd.Stderr = &complaint
	out, err := cmd.Output()
	if err != nil {
		return process{}, fmt.Errorf("cannot run a program inside the host (process %d): %w: %s",
			h.Init.PID, err, strings.TrimSpace(complaint.String()))
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(out)))
	if err != nil {
		return process{}, fmt.Errorf("cannot tell whether %s has started: read its process id: %w", argv[0], err)
	}
	p, err := processInNamespace(h.Init, pid)
	if err != nil {
		return process{}, withLog(err, l.path(h.Name, log))
	}
	return p, nil
}

// waitForAPI waits until the API on a socket responds to a ping, or its process exits.
func (l *Lab) waitForAPI(ctx context.Context, p process, what, host, socket, log string) error {
	client := &http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			var d net.Dialer
			return d.DialContext(ctx, "unix", l.path(host, socket))
		},
	}}
	err := until(ctx, 25*time.Millisecond, func() (bool, error) {
		if !p.alive() {
			return false, fmt.Errorf("the %s on %s has %w", what, host, errExited)
		}
		return ping(ctx, client, "http://lab/_ping") == nil, nil
	}, func() error { return fmt.Errorf("the %s on %s does not answer", what, host) })
	return withLog(err, l.path(host, log))
}

// logIntro separates an error from the lines of a log.
const logIntro = "; the last lines of "

// withLog adds the last lines of a log to err, unless err is nil.
func withLog(err error, path string) error {
	if err == nil {
		return nil
	}
	lines := tail(path, 10)
	if lines == "" {
		return fmt.Errorf("%w; the log %s is empty", err, path)
	}
	return fmt.Errorf("%w%s%s:\n%s", err, logIntro, path, lines)
}

// ping requests a page and accepts any successful status.
func ping(ctx context.Context, client *http.Client, url string) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	res, err := client.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if res.StatusCode/100 != 2 {
		return fmt.Errorf("GET %s: %s", url, res.Status)
	}
	return nil
}
