package main

import (
	"context"
	"fmt"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
)

func tokenCommand(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name:      "token",
		Aliases:   []string{"join-token"},
		Usage:     "Display or rotate join tokens",
		Category:  cmdenv.GroupCluster,
		ArgsUsage: "worker|manager",
		UsageText: `miniswarm token worker
miniswarm token -q manager
miniswarm token --rotate worker`,
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "quiet", Aliases: []string{"q"}, Usage: "Only print the token"},
			&cli.BoolFlag{Name: "rotate", Usage: "Rotate the join token; the old one becomes invalid"},
		},
		Action: func(c *cli.Context) error { return cmdenv.WithAdvice(runToken(e, c), c) },
	}
}

func runToken(e *cmdenv.Env, c *cli.Context) error {
	role := swarm.NodeRole(c.Args().First())
	if c.NArg() != 1 || role != swarm.NodeRoleWorker && role != swarm.NodeRoleManager {
		return clikit.UsageError("miniswarm token: specify a role: worker or manager")
	}
	cl, err := cmdenv.NewClient(c)
	if err != nil {
		return err
	}
	defer cl.Close()
	if c.Bool("rotate") {
		if err := rotateToken(c.Context, cl, role); err != nil {
			return err
		}
		if !c.Bool("quiet") {
			fmt.Fprintf(e.Stdout, "Successfully rotated %s join token.\n\n", role)
		}
	}
	if !c.Bool("quiet") {
		return printJoinCommand(c.Context, e, cl, role)
	}
	sw, err := cl.SwarmInspect(c.Context)
	if err != nil {
		return err
	}
	fmt.Fprintln(e.Stdout, joinToken(sw, role))
	return nil
}

func rotateToken(ctx context.Context, cl *client.Client, role swarm.NodeRole) error {
	sw, err := cl.SwarmInspect(ctx)
	if err != nil {
		return err
	}
	return cl.SwarmUpdate(ctx, sw.Version, sw.Spec, swarm.UpdateFlags{
		RotateWorkerToken:  role == swarm.NodeRoleWorker,
		RotateManagerToken: role == swarm.NodeRoleManager,
	})
}
