package lab

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// SetClock simulates clock skew: it sets the clock of a host's daemon ahead of the machine's by whole seconds, or
// behind it if the offset is negative. The daemon sees the date jump. An offset of 0, or Resume, restores the clock. A
// daemon that starts later has the changed clock from the beginning.
//
// SetClock changes the code (vDSO) through which the kernel gives this one process the time. The engine, containers and
// commands keep the machine's clock.
func (l *Lab) SetClock(ctx context.Context, host string, to time.Duration) error {
	if to != to.Truncate(time.Second) {
		return fmt.Errorf("cannot shift the clock of %s by %s: use whole seconds", host, to)
	}
	return l.locked(ctx, host, func() error { return l.setClock(ctx, host, to) })
}

// setClock is SetClock for callers that hold the host's lock.
func (l *Lab) setClock(ctx context.Context, host string, to time.Duration) error {
	h, err := l.host(host)
	if err != nil {
		return err
	}
	if h.Daemon.alive() {
		cause := tooSlow(clockTimeout)
		if i := slices.IndexFunc(h.Faults, endsWithResume); i >= 0 {
			cause = hintedError{fmt.Errorf("%w; first end the fault %q with 'miniswarm lab resume %s %s'",
				timeoutCause(clockTimeout), h.Faults[i], host, flagsOf(l.dir))}
		}
		ctx, cancel := context.WithTimeoutCause(ctx, clockTimeout, cause)
		defer cancel()
		// A daemon that has ended meanwhile gets the clock at its next start.
		if err := shiftClock(ctx, h.Daemon, to, true); err != nil && h.Daemon.alive() {
			hint := "'miniswarm lab clock' does not work on this machine. The rest of the lab does not need it."
			if !errors.Is(err, errors.ErrUnsupported) {
				hint = "If this error repeats, " + hint
			}
			return withHint(fmt.Errorf("cannot set the clock of the daemon on %s: %w", host, err), hint)
		}
	}
	return l.updateHost(ctx, host, func(h *hostRecord) { h.Ahead = to })
}

// clockTimeout limits the wait until all threads of a process are stopped.
const clockTimeout = 5 * time.Second

// spawnWithClock is spawn for a program that must have the host's clock from its beginning.
func (l *Lab) spawnWithClock(ctx context.Context, h hostRecord, u unit, log string, argv []string) (process, error) {
	if h.Ahead == 0 {
		return l.spawn(ctx, h, u, log, argv)
	}
	// The shell stops itself, so that the clock can be changed at the moment when it becomes the program.
	p, err := l.spawn(ctx, h, u, log, append([]string{"/bin/sh", "-c", `kill -STOP $$; exec "$@"`, "sh"}, argv...))
	if err != nil {
		return p, err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, clockTimeout, tooSlow(clockTimeout))
	defer cancel()
	if err := atExec(ctx, p, func() error { return shiftClock(ctx, p, h.Ahead, false) }); err != nil {
		err = withHint(fmt.Errorf("shifting its clock by %s (set with 'miniswarm lab clock') failed: %w",
			ahead(h.Ahead), err),
			fmt.Sprintf("To start it with the real time, first run 'miniswarm lab clock %s --ahead 0s %s'.",
				h.Name, flagsOf(l.dir)))
		return p, errors.Join(err, signalProcess(p, sigKill)) // it would stay stopped for ever
	}
	return p, nil
}

// ahead returns an offset with its sign.
func ahead(d time.Duration) string {
	if d > 0 {
		return "+" + d.String()
	}
	return d.String()
}
