package clikit

import (
	"context"

	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/timeout"
)

// waitingCommands are those of our own commands that wait for the daemon or for other nodes.
var waitingCommands = []string{
	"init", "join", "leave", "start", "stop", "ca", "backup", "recover", "rejoin", "lab up", "rebalance",
}

// addTimeout adds --timeout to a command.
func addTimeout(c *cli.Command) {
	var limit timeout.Limit
	c.Flags = append(c.Flags, &cli.GenericFlag{
		Name: timeout.Flag, Value: &limit, Usage: "Stop waiting and fail after this time, such as 90s",
	})
	act := c.Action
	c.Action = func(c *cli.Context) error {
		return limit.Run(c.Context, func(ctx context.Context) error {
			c.Context = ctx
			return act(c)
		})
	}
}
