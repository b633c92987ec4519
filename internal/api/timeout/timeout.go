// Package timeout implements the flag --timeout, which all commands that wait have.
package timeout

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/internal/api/advice"
)

// Flag is the name of the flag.
const Flag = "timeout"

// ErrExpired is in the error of a command whose time is up.
var ErrExpired = errors.New("timed out")

// Limit is the value of the flag. Zero means no limit.
type Limit time.Duration

// Set reads a duration such as 90s or 5m. A number alone counts seconds, as in "docker stop --timeout".
func (l *Limit) Set(text string) error {
	text = strings.ToLower(strings.TrimSpace(text))
	if strings.Trim(text, "0123456789.") == "" {
		text += "s"
	}
	d, err := time.ParseDuration(text)
	if err != nil || d < 0 {
		return errors.New("use a time such as 90s or 5m, or 0 for no limit")
	}
	*l = Limit(d)
	return nil
}

func (l *Limit) String() string {
	if *l == 0 {
		return "0" // the help shows no default then
	}
	return time.Duration(*l).String()
}

// Type returns the word that the help shows after the flag.
func (*Limit) Type() string { return "duration" }

// Run calls run with a context that ends at the limit. If run fails after that, the error wraps [ErrExpired].
func (l *Limit) Run(ctx context.Context, run func(context.Context) error) error {
	if *l == 0 {
		return run(ctx)
	}
	expired := fmt.Errorf("%w after %s", ErrExpired, l)
	ctx, cancel := context.WithTimeoutCause(ctx, time.Duration(*l), expired)
	defer cancel()
	err := run(ctx)
	if err == nil || context.Cause(ctx) != expired {
		return err
	}
	if _, ok := errors.AsType[Explained](err); ok {
		return err
	}
	return fmt.Errorf("%w; the operation may still complete: check its result before you repeat it "+
		"with a longer --timeout", expired)
}

// Explained marks an error that says what a command was waiting for. [Limit.Run] keeps such an error. It replaces the
// others, which only name the request that happened to be interrupted.
type Explained struct{ Err error }

func (e Explained) Error() string { return e.Err.Error() }
func (e Explained) Unwrap() error { return e.Err }

// Advise adds advice to the error of a wait, and keeps it if the wait has ended because of --timeout.
func Advise(ctx context.Context, err error, format string, args ...any) error {
	_, explained := errors.AsType[Explained](err)
	if cause := context.Cause(ctx); err != nil && !explained && errors.Is(cause, ErrExpired) {
		err = Explained{Err: cause}
	}
	return advice.Add(err, format, args...)
}

type setKey struct{}

// MarkSet returns a context for which [IsSet] is true.
func MarkSet(ctx context.Context) context.Context { return context.WithValue(ctx, setKey{}, true) }

// IsSet reports whether the command line has --timeout.
func IsSet(ctx context.Context) bool { return ctx.Value(setKey{}) != nil }
