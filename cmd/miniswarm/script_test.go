package main

import (
	"bytes"
	"context"
	"io"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
)

func TestMain(m *testing.M) { testscript.Main(m, map[string]func(){"miniswarm": main}) }

// sequentialScripts check arguments, files and texts. With the race detector, their 200 processes only cost time.
var sequentialScripts = []string{
	"cluster", "complete", "compose_mistakes", "compose_today", "domainflags", "simulate", "usage",
}

func hasRaceDetector() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

// The scripts are command lines with their output. They run against a fake daemon.
func TestScripts(t *testing.T) {
	t.Parallel()
	testscript.Run(t, testscript.Params{Dir: "testdata/script", Setup: func(ts *testscript.Env) error {
		name := strings.TrimPrefix(filepath.Base(ts.WorkDir), "script-")
		if hasRaceDetector() && slices.Contains(sequentialScripts, name) {
			ts.T().Skip("it runs without the race detector")
		}
		dir, err := os.MkdirTemp("", "msw") // a unix socket's path must be short
		if err != nil {
			return err
		}
		ts.Defer(func() { _ = os.RemoveAll(dir) })
		f := startFake(t, dir)
		ts.Setenv("MINISWARM_HOST", "unix://"+f.socket)
		ts.Setenv("HOME", dir)
		return nil
	}})
}

// call runs a command line in this process. Tests that use it cannot run in parallel: urfave/cli writes to a global
// help flag.
func call(ctx context.Context, args ...string) (code int, stdout, stderr string) {
	var out, err bytes.Buffer
	code = run(
		ctx,
		&cmdenv.Env{
			Args:       append([]string{"miniswarm"}, args...),
			Stdin:      io.NopCloser(strings.NewReader("")),
			Stdout:     &out,
			Stderr:     &err,
			Executable: "miniswarm",
		},
	)
	return code, out.String(), err.String()
}

// callAt runs a command line with the daemon at host.
func callAt(t *testing.T, host string, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	return call(t.Context(), append([]string{"--host", host}, args...)...)
}

// Ctrl-C ends the wait for a service, and the service stays.
func TestInterruptEndsOnlyTheWait(t *testing.T) {
	f := startFake(t, t.TempDir())
	ctx, interrupt := context.WithCancel(t.Context())
	f.member, f.stuck, f.onTasks = true, true, interrupt // the command asks for tasks once it waits
	code, out, errs := call(
		ctx, "--host", "unix://"+f.socket, "service", "create", "--name", "web", "--replicas", "2", "image",
	)
	if code != exitInterrupted || !strings.Contains(errs, "Stopped waiting") {
		t.Errorf("code %d, %q, %q", code, out, errs)
	}
	if !strings.Contains(errs, "miniswarm service ps web\n") {
		t.Errorf("the service is not named: %q", errs)
	}
	if len(f.services) != 1 {
		t.Errorf("services: %v", f.services)
	}
}
