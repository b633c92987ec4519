package cmdenv

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/docker/docker/client"
	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/localdaemon"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/api/timeout"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/base/systemd"
)

const (
	// startTimeout is how long a daemon may take to respond after it was started.
	startTimeout = 30 * time.Second
	startPoll    = 50 * time.Millisecond
)

// ErrNeedsRoot is the error for starting or stopping the daemon without root.
var ErrNeedsRoot = errors.New("only root can do that; run the command with sudo")

// ConnectOrStart returns a client of the daemon, and whether it has started the daemon. If this machine's daemon does
// not respond, it starts it first. Either way, systemd starts it at every boot from then on. A daemon at another socket
// needs flags that only its administrator knows.
func ConnectOrStart(ctx context.Context, e *Env, c *cli.Context) (cl *client.Client, started bool, err error) {
	cl, err = NewClient(c)
	if err != nil {
		return nil, false, err
	}
	switch _, err = cl.Ping(ctx); {
	case err == nil || !client.IsErrConnectionFailed(err):
		if c.String(FlagHost) == LocalHost() {
			localdaemon.EnableAtBoot(ctx, e.Stderr)
		}
		return cl, false, nil
	case c.String(FlagHost) != LocalHost() || errors.Is(err, os.ErrPermission):
		err = WithAdvice(err, c)
	default:
		if err = startDaemon(ctx, e, c, cl); err == nil {
			return cl, true, nil
		}
		err = fmt.Errorf("cannot start the daemon: %w", err)
	}
	cl.Close()
	return nil, false, err
}

// startDaemon starts the daemon, with systemd if the machine has it, and waits until it responds.
func startDaemon(ctx context.Context, e *Env, c *cli.Context, cl *client.Client) error {
	if os.Geteuid() != 0 {
		return ErrNeedsRoot
	}
	ctx, fail := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer fail(nil)
	how, log := "as the systemd service miniswarm.", "'journalctl -u miniswarm'"
	if systemd.Runs() {
		if err := localdaemon.StartWithSystemd(ctx, e.Executable, e.Stderr); err != nil {
			return err
		}
		watcher.Go(func() { fail(localdaemon.AwaitFailure(ctx)) })
	} else {
		log = c.String(flagLogFile)
		pid, err := localdaemon.StartInBackground(e.Executable, log, fail)
		if err != nil {
			return err
		}
		how = fmt.Sprintf("(pid %d, log %s). It does not start automatically after a reboot.", pid, log)
	}
	if !c.IsSet(timeout.Flag) {
		defer time.AfterFunc(startTimeout, func() { fail(fmt.Errorf("no response after %s", startTimeout)) }).Stop()
	}
	for {
		if _, err := cl.Ping(ctx); err == nil {
			fmt.Fprintln(e.Stderr, "Started the daemon", how)
			return nil
		}
		if !retry.Sleep(ctx, startPoll) {
			return timeout.Explained{Err: advice.Add(context.Cause(ctx), "For its log, see %s.", log)}
		}
	}
}
