package doctor

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/system"

	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/health/timedcheck"
)

// Machine is a machine to check, with or without a running daemon.
type Machine struct {
	// StateDir is the daemon's state directory.
	StateDir string
	// DataPlane is true if the daemon needs the kernel for published ports and overlay networks.
	DataPlane bool
	// Engine returns information about the Docker Engine.
	Engine func(ctx context.Context) (system.Info, error)
	// EngineHost is the engine's address, for messages and to find its process.
	EngineHost string
	// Leftovers finds what an earlier membership has left on a machine that is in no cluster. It may be nil.
	Leftovers func(ctx context.Context) []problems.Finding
}

// Examine makes all checks. Those that run out of time are reported as warnings.
func (m Machine) Examine(ctx context.Context) []problems.Finding { return m.Start(ctx)() }

// diskHeadStart is the longest time for which the disk's check runs alone.
const diskHeadStart = 5 * time.Second

// Start begins the checks of Examine. It returns once it has measured the disk's latency, which other checks would
// inflate on a machine with one CPU. wait must be called once.
func (m Machine) Start(ctx context.Context) (wait func() []problems.Finding) {
	start := func(name string, run func(context.Context) []problems.Finding) func() []problems.Finding {
		return timedcheck.Start(ctx, timedcheck.NodeLimit, timedcheck.Check{Name: name, Run: run})
	}
	measured := make(chan struct{})
	disk := start("disk", func(ctx context.Context) []problems.Finding {
		defer close(measured)
		return append(m.disk(ctx), m.damagedFiles()...)
	})
	select {
	case <-measured:
	case <-time.After(diskHeadStart):
	}
	running := []func() []problems.Finding{disk, start("engine", m.engine)}
	if m.DataPlane {
		running = append(running, start("kernel", func(context.Context) []problems.Finding {
			return slices.Concat(kernel(), settings("/proc/sys"), neighbors(os.DirFS("/proc")))
		}))
	}
	if m.Leftovers != nil {
		leftovers := timedcheck.Check{Name: "leftovers", Run: m.Leftovers}
		running = append(running, timedcheck.Start(ctx, timedcheck.ResponseLimit, leftovers))
	}
	return func() (out []problems.Finding) {
		for _, wait := range running {
			out = append(out, wait()...)
		}
		return out
	}
}

// damagedFiles looks for files that a daemon could not read and has put aside.
func (m Machine) damagedFiles() []problems.Finding {
	damaged, _ := filepath.Glob(filepath.Join(m.StateDir, "agent", "*.damaged")) // the pattern is well-formed
	if len(damaged) == 0 {
		return nil
	}
	return []problems.Finding{problems.Warn("state",
		"1. Look for disk errors in 'dmesg'. 2. Delete the renamed file: the managers resend the list.",
		"the list of this node's tasks was damaged and was renamed to %s", strings.Join(damaged, ", "))}
}
