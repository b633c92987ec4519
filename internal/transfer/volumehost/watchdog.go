package volumehost

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"

	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

// The watchdog is a helper process that unpauses containers if the daemon dies or hangs while it copies their volume.
// It reads their ids from a pause file, which the [pauser] writes.

const (
	// watchdogName is the first argument of a process that is a watchdog.
	watchdogName = "miniswarm-unpause"
	// watchdogMargin is how much longer than the limit of a pause the watchdog waits for a daemon that hangs.
	watchdogMargin = 2 * time.Second
	// watchdogLife is how long it tries to reach the engine.
	watchdogLife = time.Hour
)

// The watchdog is the daemon's own binary. It takes over here, so that it works in every program that has an agent.
func init() {
	if len(os.Args) == 4 && os.Args[0] == watchdogName {
		if err := runWatchdog(os.Args[1], os.Args[2], os.Args[3]); err != nil {
			fmt.Fprintf(os.Stderr, "%s: %v; run 'docker unpause' on this node\n", watchdogName, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
}

// runWatchdog resumes what the pause file names, if it exists when standard input ends or the limit has passed. The
// kernel ends standard input when the daemon dies.
func runWatchdog(address, pauseFile, limit string) error {
	signal.Ignore(syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGPIPE) // these are meant for the daemon
	wait, err := time.ParseDuration(limit)
	if err != nil {
		return err
	}
	engine, err := engineclient.Open(address)
	if err != nil {
		return err
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_, _ = io.Copy(io.Discard, os.Stdin)
	}()
	fmt.Println("ready")
	for {
		select {
		case <-ended:
			ctx, cancel := context.WithTimeout(context.Background(), watchdogLife)
			defer cancel()
			return resumeFromFile(ctx, engineclient.CopyEngine{Adapter: engine}, pauseFile, watchdogMargin)
		case <-time.After(wait + watchdogMargin):
			// The pause file stays: a daemon or engine that only hangs may still pause a container.
			ctx, cancel := context.WithTimeout(context.Background(), resumeLimit)
			_ = resumeAll(ctx, engineclient.CopyEngine{Adapter: engine}, pauseFile, 0) // the next round tries again
			cancel()
		}
	}
}

// watchdog is a process that outlives the daemon. The systemd unit has KillMode=process, which leaves it alone.
type watchdog struct {
	cmd  *exec.Cmd
	life io.Closer
}

// startWatchdog returns when the watchdog is ready.
func startWatchdog(address, pauseFile string, limit time.Duration) (*watchdog, error) {
	// This path works even after an upgrade has replaced the binary.
	cmd := exec.Command("/proc/self/exe", address, pauseFile, limit.String())
	cmd.Args[0], cmd.Stderr, cmd.SysProcAttr = watchdogName, os.Stderr, &syscall.SysProcAttr{Setsid: true}
	life, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	ready, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	if _, err := ready.Read(make([]byte, 8)); err != nil {
		return nil, fmt.Errorf("it exited immediately: %v", cmd.Wait())
	}
	return &watchdog{cmd, life}, nil
}

// release lets the watchdog exit. It does so at once if the pause file is gone, and otherwise within watchdogLife.
func (w *watchdog) release() {
	_ = w.life.Close()
	go func() { _ = w.cmd.Wait() }()
}
