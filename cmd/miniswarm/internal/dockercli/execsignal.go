package dockercli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/docker/cli/cli"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
)

// Docker's exec leaves its command running when the client is interrupted. "service exec" forwards the signal instead.

const (
	// execSignalTimeout limits the delivery of a signal and the command's exit after it.
	execSignalTimeout = 5 * time.Second
	// exitHangup and exitBrokenPipe are what a shell reports after SIGHUP and SIGPIPE.
	exitHangup, exitBrokenPipe = 129, 141
)

var execSignals = map[os.Signal]string{syscall.SIGHUP: "HUP", os.Interrupt: "INT", syscall.SIGTERM: "TERM"}

// execWithSignals calls Docker's exec, and ends its command if this process gets a signal.
func (r *replicaCLI) execWithSignals(ctx context.Context, exec func(context.Context) error) error {
	signals, harmless := make(chan os.Signal, 1), make(chan os.Signal, 1)
	for sig := range execSignals {
		if !signal.Ignored(sig) { // as under nohup
			signal.Notify(signals, sig)
		}
	}
	defer signal.Stop(signals)
	// Ctrl-C also ends the rest of a pipeline, and SIGPIPE must not end this process before it has forwarded that.
	signal.Notify(harmless, syscall.SIGPIPE)
	defer signal.Stop(harmless)

	// The streams outlast ctx. Otherwise the command could take its truncated input for the whole.
	streams, disconnect := context.WithCancel(context.WithoutCancel(ctx))
	defer disconnect()
	var err error
	done := make(chan struct{})
	go func() { defer close(done); err = exec(streams) }()

	var sig os.Signal
	select {
	case sig = <-signals:
	case <-ctx.Done():
		sig = cmp.Or(lateSignal(signals), os.Interrupt)
	case <-done:
		if _, lostOutput := errors.AsType[*os.PathError](err); lostOutput {
			sig = lateSignal(signals)
		}
	}
	// A second Ctrl-C ends this process at once. A terminal that closes sends SIGHUP twice.
	signal.Notify(harmless, syscall.SIGHUP)
	signal.Stop(signals)
	switch {
	case sig == nil && errors.Is(err, syscall.EPIPE): // '| head' must not end a migration
		return silentExit(exitBrokenPipe)
	case sig == nil:
		return err
	}
	if r.engine.attached.Load() == nil { // keep the command from starting
		disconnect()
	}
	survived := r.endCommand(ctx, execSignals[sig], done)
	disconnect()
	r.In().RestoreTerminal() // exec may be stuck on an unreachable node
	r.Out().RestoreTerminal()
	if survived != nil {
		fmt.Fprintf(r.Err(), "The command may still be running in the replica: %v.\nTo end it, find its PID with "+
			"'miniswarm service exec %[2]s ps' and run 'kill' the same way, or restart the service.\n", survived, r.task)
	}
	if sig == syscall.SIGHUP {
		return silentExit(exitHangup)
	}
	return context.Canceled
}

// lateSignal returns a signal whose effect was seen before the signal itself, or nil.
func lateSignal(signals <-chan os.Signal) os.Signal {
	select {
	case sig := <-signals:
		return sig
	case <-time.After(exitCodePoll):
		return nil
	}
}

// silentExit returns an error that only sets the exit code.
func silentExit(code int) error { return cli.StatusError{StatusCode: code} }

// endCommand sends a signal to the command, if there is one, and waits for its last output and its exit.
func (r *replicaCLI) endCommand(ctx context.Context, sig string, outputEnded <-chan struct{}) error {
	id := r.engine.attached.Load()
	if id == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), execSignalTimeout)
	defer cancel()
	path := api.TaskEngine.Path(r.task) + "/exec/" + *id + "/kill?signal=" + sig
	if _, err := daemonclient.Do(ctx, r.Cli.Client(), http.MethodPost, path, nil); err != nil {
		return fmt.Errorf("cannot send it SIG%s: %w", sig, err)
	}
	select {
	case <-outputEnded:
	case <-ctx.Done():
	}
	for {
		if e, err := r.engine.APIClient.ContainerExecInspect(ctx, *id); err == nil && !e.Running {
			return nil
		}
		if !retry.Sleep(ctx, exitCodePoll) {
			return fmt.Errorf("it has not exited %s after SIG%s", execSignalTimeout, sig)
		}
	}
}
