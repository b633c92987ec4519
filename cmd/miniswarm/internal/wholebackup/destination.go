package wholebackup

import (
	"context"
	"io"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/wholefile"
)

// destination takes a backup.
type destination interface {
	io.Writer
	// keep follows the last byte. It returns a name for where the backup is.
	keep(complete bool) (string, error)
	// discard takes back what was written, as far as that is possible. It does nothing after keep.
	discard()
}

func openDestination(ctx context.Context, o Options) (destination, error) {
	switch {
	case o.Command != "":
		return startProgram(ctx, o.Command, o.Stdout, o.Stderr)
	case o.File == "-":
		return stream{o.Stdout}, nil
	}
	f, err := wholefile.Create(o.File, o.Force, false)
	return file{f}, err
}

type stream struct{ io.Writer }

func (stream) keep(bool) (string, error) { return "standard output", nil }
func (stream) discard()                  {}

type file struct{ *wholefile.File }

func (f file) keep(complete bool) (string, error) {
	if !complete { // it must not pass for a complete one, or replace the last one with the missing data
		f.Divert(".incomplete")
	}
	return f.Target(), f.Commit()
}

func (f file) discard() { f.Discard() }
