package treecopy

import (
	"context"
	"errors"
	"io"
)

// This file connects a [Source] and a [Target] through a pipe, to copy a directory within one machine. A session begins
// when the source learns what the target has. Each pass then copies what has changed since the previous one.

// Begin begins a session between a source and a target in one process.
func Begin(ctx context.Context, s *Source, t *Target) error {
	return pipe(
		func(w io.Writer) error { return t.Describe(ctx, w) },
		func(r io.Reader) error { return s.Learn(ctx, r) })
}

// Pass carries one pass from a source to a target in one process, and returns the source's counts.
func Pass(ctx context.Context, s *Source, t *Target, progress Progress) (stats Stats, err error) {
	err = pipe(func(w io.Writer) (err error) {
		stats, err = s.Send(ctx, w, progress)
		return err
	}, func(r io.Reader) error {
		_, err := t.Receive(ctx, r, nil)
		return err
	})
	return stats, err
}

// pipe runs write on the caller's goroutine and read beside it, and returns the error that came first.
func pipe(write func(io.Writer) error, read func(io.Reader) error) error {
	r, w := io.Pipe()
	done := make(chan error)
	go func() {
		err := read(r)
		r.Close()
		done <- err
	}()
	err := write(w)
	w.Close()
	if readErr := <-done; err == nil || readErr != nil && errors.Is(err, io.ErrClosedPipe) {
		return readErr
	}
	return err
}
