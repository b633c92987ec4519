package main

import (
	"context"
	"fmt"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
	"github.com/miniswarm/miniswarm/internal/api/advice"
)

func startCommand(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name: "start", Usage: "Start the daemon on this machine", Category: cmdenv.GroupCluster,
		Description: `If this machine is part of a cluster, it reconnects automatically. With systemd,
the daemon also starts at every boot from now on. The daemon's settings are in
/etc/default/miniswarm.`,
		UsageText: "miniswarm start",
		Flags:     []cli.Flag{cmdenv.LogFileFlag()},
		Action:    func(c *cli.Context) error { return runStart(e, c) },
	}
}

func runStart(e *cmdenv.Env, c *cli.Context) error {
	if err := requireLocalDaemon(c); err != nil {
		return err
	}
	cl, started, err := cmdenv.ConnectOrStart(c.Context, e, c)
	if err != nil {
		return err
	}
	defer cl.Close()
	if !started {
		fmt.Fprintln(e.Stdout, "The daemon is already running.")
	}
	switch info, err := cl.Info(c.Context); {
	case err != nil || info.Swarm.LocalNodeState == swarm.LocalNodeStateError:
		fmt.Fprintln(e.Stdout, "This node has a problem. To see it, run 'miniswarm doctor'.")
	case info.Swarm.LocalNodeState == swarm.LocalNodeStateInactive:
		fmt.Fprintln(e.Stdout, "This machine is not part of a cluster. Run 'miniswarm init' or 'miniswarm join'.")
	case info.Swarm.LocalNodeState == swarm.LocalNodeStateLocked:
		fmt.Fprintln(e.Stdout, "This manager is locked. Run 'miniswarm unlock'.")
	default:
		fmt.Fprintln(e.Stdout, "This machine is part of a cluster.")
	}
	return nil
}

// requireLocalDaemon refuses a command line that names another daemon than this machine's.
func requireLocalDaemon(c *cli.Context) error {
	if host := c.String(cmdenv.FlagHost); host != cmdenv.LocalHost() {
		return clikit.UsageError("miniswarm %s works only for this machine's daemon, not for %s.\n"+
			"Run it on that machine, without --host and MINISWARM_HOST.\n"+
			"For a host of a lab, use 'miniswarm lab fail' and 'miniswarm lab start'.", c.Command.Name, host)
	}
	return nil
}

// isMember reports whether this machine is part of a cluster. A restarted daemon resumes its membership automatically.
func isMember(ctx context.Context, cl *client.Client) (bool, error) {
	info, err := cl.Info(ctx)
	if err != nil {
		return false, advice.Add(fmt.Errorf("the daemon started, but then did not report its state: %w", err),
			"Run 'miniswarm doctor' to see whether it still runs, then repeat the command.")
	}
	return info.Swarm.LocalNodeState != swarm.LocalNodeStateInactive, nil
}
