package cmdenv

import (
	"io"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/screen"
)

// Env is everything that the process gets from outside.
type Env struct {
	Args   []string
	Stdin  io.ReadCloser
	Stdout io.Writer
	Stderr io.Writer
	// Executable is the path of this binary, for starting the daemon.
	Executable string
	// PingTimeout is how long doctor waits for the daemon's response; 0 means timedcheck.ResponseLimit.
	PingTimeout time.Duration
}

// Escaping returns the environment with streams that show escape codes as text, because labels, errors and host names
// may contain any. A command that prints data or its own escape codes uses screen.Raw.
func (e Env) Escaping() *Env {
	e.Stdout, e.Stderr = screen.Escaping(e.Stdout), screen.Escaping(e.Stderr)
	return &e
}

// The groups in the list of commands.
const (
	GroupServices = "Services"
	GroupCluster  = "Cluster"
	GroupHealth   = "Health and recovery"
	GroupTools    = "Tools"
)
