package backupcmd

import (
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/manager/backup"
)

// RejoinCommand returns the command "miniswarm rejoin".
func RejoinCommand(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name:      "rejoin",
		Usage:     "Reconnect this node to its cluster at a new address",
		ArgsUsage: "HOST[:PORT]",
		Category:  cmdenv.GroupHealth,
		Description: `Use it on a node that cannot find its managers, because all their addresses have
changed or because the cluster was recovered on another machine. HOST is any
manager. The node needs no token, and its containers keep running. A node that
was a manager before the recovery becomes a worker, and keeps its copy of the
cluster's data in /var/lib/miniswarm/manager.former.`,
		UsageText: "miniswarm rejoin 192.168.1.17",
		Action: func(c *cli.Context) error {
			if c.NArg() != 1 {
				return clikit.UsageError(
					"miniswarm rejoin: name one manager as HOST[:PORT]\nSee 'miniswarm rejoin --help'.",
				)
			}
			cl, err := cmdenv.NewClient(c)
			if err != nil {
				return err
			}
			defer cl.Close()
			req := backup.RejoinRequest{Addr: c.Args().First()}
			if _, err := daemonclient.Do(c.Context, cl, api.Rejoin.Method(), api.Rejoin.Path(), req); err != nil {
				return cmdenv.WithAdvice(err, c)
			}
			fmt.Fprintln(e.Stdout, "This node is connected to its cluster again.")
			return nil
		},
	}
}
