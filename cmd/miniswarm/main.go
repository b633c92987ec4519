// Command miniswarm is all of miniswarm in one binary: the daemon of a node, and the commands that talk to it.
//
// The commands are clients of the Engine API, which the daemon serves on its unix socket. The commands that Docker
// has as well (service, stack, node, secret, config, network) are Docker's own, with additions: see
// internal/dockercli. Simulation, top, the lab, and backup and recovery are in internal/simulation, internal/top,
// internal/labcmd and internal/backupcmd. Each other command has a file here with its name. app.go has the command
// tree, and internal/cmdenv what the commands share.
//
// For macOS and Windows, and for Linux with the tag "client", the binary has no daemon and no lab: see
// withoutdaemon.go and internal/labcmd/client.go.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime/debug"
	"syscall"

	docker "github.com/docker/cli/cli"
	"github.com/moby/term"
	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/dockercli"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/errortext"
	"github.com/miniswarm/miniswarm/internal/base/protoconflict"
	"github.com/miniswarm/miniswarm/internal/base/release"
)

// version gets its commit from the Makefile. In other builds, main adds what Go has recorded.
var version = release.Number

// Exit codes, as Docker has them.
const (
	exitFailed      = 1
	exitUsage       = dockercli.ExitUsage
	exitInterrupted = 130
)

func main() {
	if err := protoconflict.Unset(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(exitFailed)
	}
	if info, ok := debug.ReadBuildInfo(); ok && version == release.Number {
		version = release.OfBuild(info)
	}
	exe, err := os.Executable()
	if err != nil {
		exe = os.Args[0]
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop)               // a second signal ends the process at once
	stdin, stdout, stderr := term.StdStreams() // on Windows, this makes the console act on escape codes
	os.Exit(run(ctx, &cmdenv.Env{Args: os.Args, Stdin: stdin, Stdout: stdout, Stderr: stderr, Executable: exe}))
}

// run executes the command line and returns the exit code. It prints the error, if any, to standard error.
func run(ctx context.Context, e *cmdenv.Env) int {
	e = e.Escaping()
	app := newApp(e)
	err := app.RunContext(ctx, clikit.FlagsFirst(app, e.Args))
	if err == nil {
		return 0
	}
	if ctx.Err() != nil && errors.Is(err, context.Canceled) {
		return exitInterrupted
	}
	return printError(e.Stderr, err)
}

// printError prints the error of a command and returns the exit code.
func printError(stderr io.Writer, err error) int {
	code := exitFailed
	if status, ok := errors.AsType[docker.StatusError](err); ok {
		if status.StatusCode != 0 {
			code = status.StatusCode
		}
		if err.Error() == fmt.Sprintf("exit status %d", code) { // "service exec": the command has printed its own error
			return code
		}
	} else if coder, ok := errors.AsType[cli.ExitCoder](err); ok {
		code = coder.ExitCode()
	}
	if text := err.Error(); text != "" {
		fmt.Fprintln(stderr, errortext.Rewrite(text))
	}
	return code
}
