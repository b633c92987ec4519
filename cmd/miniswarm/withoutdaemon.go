//go:build !linux || client

package main

import (
	"context"

	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
	"github.com/miniswarm/miniswarm/internal/health/problems"
)

func daemonCommand(*cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name: "daemon", Usage: "Run the daemon of this node in the foreground", Category: cmdenv.GroupTools,
	}
}

// checkWithoutDaemon checks nothing, because this machine is no node.
func checkWithoutDaemon(_ context.Context, _ *cli.Context, daemon problems.Finding) problems.Report {
	return newReport(daemon)
}
