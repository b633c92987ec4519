package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/lab"
)

const (
	// childVariable is set for the child that runs the tests. It names the directory of the programs that are built
	// once.
	childVariable = "MINISWARM_E2E_DIR"
	// raceVariable builds the daemons of the labs with the race detector. A data race fails the test in which it
	// happens.
	raceVariable = "MINISWARM_E2E_RACE"
)

// TestMain runs the tests in a child of itself, so that the labs are removed even when the tests end in a panic.
func TestMain(m *testing.M) {
	switch {
	case os.Getenv(lab.TestVariable) != "1":
		os.Exit(m.Run())
	case os.Getenv(childVariable) != "":
		code := m.Run()
		if err := removePool(); err != nil {
			fmt.Fprintln(os.Stderr, "e2e:", err)
			code = max(code, 1)
		}
		os.Exit(code)
	}
	code, err := supervise()
	if err != nil {
		fmt.Fprintln(os.Stderr, "e2e:", err)
		code = max(code, 1)
	}
	os.Exit(code)
}

// supervise runs the tests in a child, waits for its end, and removes labs that the child has left. It returns the
// child's exit code.
func supervise() (code int, err error) {
	dir, err := os.MkdirTemp("", "miniswarm-e2e-")
	if err != nil {
		return 1, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if restore, failed := raiseContainerWeight(); failed != nil {
		fmt.Fprintln(os.Stderr, "e2e: containers may be slow on a busy machine:", failed)
	} else {
		defer func() { err = errors.Join(err, restore()) }()
	}
	// This process passes signals on to the child, and outlives it.
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM, syscall.SIGQUIT)
	defer signal.Stop(signals)

	cmd := exec.Command(os.Args[0], os.Args[1:]...)
	cmd.Env = append(os.Environ(), childVariable+"="+dir)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	// If this process is killed, the kernel kills the child too, and the next lab removes the labs that are left. The
	// kernel watches the thread that starts the child, so this goroutine stays on its thread.
	runtime.LockOSThread()
	// In a session of its own, the child does not share its part of the CPU with compilers and other tests.
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setsid: true}
	if err := cmd.Start(); err != nil {
		return 1, err
	}
	go func() {
		for s := range signals {
			_ = cmd.Process.Signal(s)
		}
	}()
	_ = cmd.Wait() // the exit code is used below
	code = cmd.ProcessState.ExitCode()
	if code < 0 {
		code = 1 // ended by a signal
	}
	return code, removeLabs(labPrefix(dir))
}

// labPrefix returns the prefix of the names of all labs of one run.
func labPrefix(dir string) string {
	return "e2e" + strings.TrimPrefix(filepath.Base(dir), "miniswarm-e2e-") + "-"
}

func removeLabs(prefix string) error {
	all, err := lab.List("")
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	var errs []error
	for _, l := range all {
		if strings.HasPrefix(l.Name(), prefix) {
			errs = append(errs, l.Down(ctx))
		}
	}
	return errors.Join(errs...)
}
