//go:build linux && !client

package main

import (
	"cmp"
	"context"
	"os"
	"strconv"

	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/localdaemon"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/node"
)

// This file has what other commands need of the daemon. The client has withoutdaemon.go instead.

// checkWithoutDaemon checks this machine. The first finding is the one about the daemon.
func checkWithoutDaemon(ctx context.Context, c *cli.Context, daemon problems.Finding) problems.Report {
	const noDataPlane = "MINISWARM_NO_DATA_PLANE"
	settings, _ := localdaemon.ReadSettings() // without them, the default holds
	off, _ := strconv.ParseBool(cmp.Or(os.Getenv(noDataPlane), settings[noDataPlane]))
	machine := node.Machine(node.Config{StateDir: c.String("state-dir"), Engine: c.String("engine"), DataPlane: !off})
	findings := machine.Examine(ctx)
	problems.Sort(findings)
	return newReport(append([]problems.Finding{daemon}, findings...)...)
}
