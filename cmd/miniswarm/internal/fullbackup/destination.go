package fullbackup

import (
	"context"
	"io"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/atomicfile"
)

// destination is where a full backup is written: a file, standard output, or the program of --to-command.
type destination interface {
	io.Writer
	// keep commits the backup after its last byte. complete is false if it lacks data or is inconsistent. keep returns
	// a name for where the backup is.
	keep(complete bool) (string, error)
	// discard takes back what was written, as far as that is possible. It does nothing after keep.
	discard()
}

func openDestination(ctx context.Context, o Options) (destination, error) {
	switch {
	case o.Command != "":
		return startProgram(ctx, o.Command, o.Stdout, o.Stderr)
	case o.File == "-":
		return stream{ctx, o.Stdout}, nil
	}
	f, err := atomicfile.Create(o.File, o.Force, false)
	if err == nil && f.Streams() {
		return file{f, stream{ctx, f}}, nil
	}
	return file{f, f}, err
}

type stream struct {
	ctx context.Context
	out io.Writer
}

// Write fails when ctx ends, even if the reader has stalled. Its goroutine then ends with the process.
func (s stream) Write(p []byte) (int, error) {
	written := make(chan error, 1)
	go func() {
		_, err := s.out.Write(p)
		written <- err
	}()
	select {
	case <-s.ctx.Done():
		return 0, s.ctx.Err()
	case err := <-written:
		if err != nil {
			return 0, err
		}
		return len(p), nil
	}
}

func (stream) keep(bool) (string, error) { return "standard output", nil }
func (stream) discard()                  {}

type file struct {
	*atomicfile.File
	out io.Writer
}

func (f file) Write(p []byte) (int, error) { return f.out.Write(p) }

func (f file) keep(complete bool) (string, error) {
	if !complete { // it must not pass for a complete one, or replace the last one with the missing data
		f.Divert(".incomplete")
	}
	return f.Target(), f.Commit()
}

func (f file) discard() { f.Discard() }
