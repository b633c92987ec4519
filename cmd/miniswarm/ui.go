package main

import (
	"context"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"os"
	"path/filepath"

	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/study/recording"
	"github.com/miniswarm/miniswarm/internal/ui"
)

// defaultSandboxNodes is the size of the sandbox that the web UI offers beside a cluster or a recording.
const defaultSandboxNodes = 5

func uiCommand(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name:      "ui",
		Usage:     "Monitor and explore a cluster in a web browser",
		ArgsUsage: "[RECORDING]",
		Category:  cmdenv.GroupTools,
		Description: `The web UI shows where tasks run and why, previews changes, and has lessons.
It shows the cluster of this manager, a file from "miniswarm record", or a
sandbox: a simulated cluster that needs neither root nor Docker.

Only this machine can open the web UI, at the printed address.`,
		UsageText: `miniswarm ui --sandbox 5
miniswarm ui --allow-changes
miniswarm ui monday.jsonl.gz`,
		Flags: []cli.Flag{
			&cli.IntFlag{Name: "sandbox", Usage: "Show a simulated cluster with this number of nodes"},
			&cli.BoolFlag{Name: "allow-changes", Usage: "Let the web UI change the live cluster, after a confirmation"},
			&cli.UintFlag{Name: "port", Usage: "Port to listen on at 127.0.0.1 (default: any free port)"},
		},
		Action: func(c *cli.Context) error {
			opts := ui.Options{SandboxNodes: defaultSandboxNodes}
			if c.IsSet("sandbox") {
				opts.SandboxNodes = c.Int("sandbox")
			}
			switch live := !c.IsSet("sandbox") && c.NArg() == 0; {
			case c.NArg() > 1:
				return clikit.UsageError("miniswarm ui: name one recording at most")
			case opts.SandboxNodes < 1 || opts.SandboxNodes > simulate.MaxNodes:
				return clikit.UsageError("miniswarm ui: --sandbox must be from 1 to %d nodes", simulate.MaxNodes)
			case c.Uint("port") > math.MaxUint16:
				return clikit.UsageError("miniswarm ui: --port takes a number up to %d", math.MaxUint16)
			case live:
				return serveLiveUI(c, e, opts)
			case c.Bool("allow-changes"):
				return clikit.UsageError(
					"miniswarm ui: --allow-changes is for a live cluster, not a sandbox or a recording",
				)
			}
			return serveUI(c, e, opts)
		},
	}
}

func serveLiveUI(c *cli.Context, e *cmdenv.Env, opts ui.Options) error {
	const trySandbox = "To try the web UI without a cluster, run: miniswarm ui --sandbox 5"
	cl, err := cmdenv.NewClient(c)
	if err != nil {
		return fmt.Errorf("%w\n%s", err, trySandbox)
	}
	defer cl.Close()
	info, err := cl.Info(c.Context)
	if err != nil {
		return fmt.Errorf("%w\n%s", cmdenv.WithAdvice(err, c), trySandbox)
	}
	if !info.Swarm.ControlAvailable {
		return fmt.Errorf("cannot show the cluster: this node is not a manager, or is locked or not ready; "+
			"'miniswarm info' shows its state\n%s", trySandbox)
	}
	var open recording.Opener = func(ctx context.Context, path string, h http.Header) (io.ReadCloser, error) {
		return daemonclient.Open(ctx, cl, http.MethodGet, path, h, nil)
	}
	opts.Live = &ui.Live{Client: cl, Open: open, AllowChanges: c.Bool("allow-changes")}
	return serveUI(c, e, opts)
}

// serveUI prints the address of the web UI and serves it until the command is interrupted.
func serveUI(c *cli.Context, e *cmdenv.Env, opts ui.Options) error {
	ln, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", c.Uint("port")))
	if err != nil {
		return fmt.Errorf("cannot serve the web UI: %w; choose another --port", err)
	}
	defer ln.Close()
	server, err := ui.New(c.Context, opts)
	if err != nil {
		return err
	}
	if c.NArg() > 0 {
		file, err := os.Open(c.Args().First())
		if err != nil {
			return fmt.Errorf("cannot read the recording: %w", err)
		}
		defer file.Close()
		if err := server.AddRecording(c.Context, filepath.Base(file.Name()), file); err != nil {
			return err
		}
	}
	fmt.Fprintln(e.Stderr, "Open this address in a browser on this machine. Press Ctrl-C to stop.")
	fmt.Fprintln(e.Stdout, server.URL(ln))
	return server.Serve(c.Context, ln)
}
