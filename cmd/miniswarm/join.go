package main

import (
	"errors"
	"fmt"

	"github.com/docker/docker/api/types/swarm"
	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/manager/identity"
)

func joinCommand(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name: "join", Usage: "Join this machine to a cluster", ArgsUsage: "HOST[:PORT]", Category: cmdenv.GroupCluster,
		Description: `HOST is any manager of the cluster. 'miniswarm token worker' on a manager prints
the whole command.`,
		UsageText: "miniswarm join --token SWMTKN-1-... 192.168.1.10:2377",
		Flags: append(cmdenv.AddressFlags(),
			availabilityFlag(),
			&cli.StringFlag{Name: "token", Usage: "Join token of the cluster (required)"},
		),
		Action: func(c *cli.Context) error { return runJoin(e, c) },
	}
}

func runJoin(e *cmdenv.Env, c *cli.Context) error {
	if c.NArg() != 1 {
		return clikit.UsageError("miniswarm join: name one manager as HOST[:PORT]\nSee 'miniswarm join --help'.")
	}
	if c.String("token") == "" {
		return clikit.UsageError(
			"miniswarm join: --token is missing\n'miniswarm token worker' on a manager prints the token.",
		)
	}
	availability, err := parseAvailability(c)
	if err != nil {
		return err
	}
	if _, err := identity.ParseToken(c.String("token")); err != nil {
		return err
	}
	cl, started, err := cmdenv.ConnectOrStart(c.Context, e, c)
	if err != nil {
		return err
	}
	defer cl.Close()
	if started {
		member, err := isMember(c.Context, cl)
		if err != nil {
			return err
		}
		if member {
			return advice.Add(errors.New("cannot join: this machine is already part of a cluster"),
				"'miniswarm info' shows that cluster. To join another one, run 'miniswarm leave' first.")
		}
	}
	err = cl.SwarmJoin(c.Context, swarm.JoinRequest{
		ListenAddr:    c.String("listen-addr"),
		AdvertiseAddr: c.String("advertise-addr"),
		DataPathAddr:  c.String("data-path-addr"),
		RemoteAddrs:   []string{c.Args().First()},
		JoinToken:     c.String("token"),
		Availability:  availability,
	})
	if err != nil {
		return cmdenv.WithAdvice(err, c)
	}
	info, err := cl.Info(c.Context)
	if err != nil {
		return advice.Add(fmt.Errorf("this node joined the cluster, but its role cannot be read: %w", err),
			"Do not join again. 'miniswarm doctor' checks this node.")
	}
	role := swarm.NodeRoleWorker
	if info.Swarm.ControlAvailable {
		role = swarm.NodeRoleManager
	}
	fmt.Fprintf(e.Stdout, "This node joined a swarm as a %s.\n", role)
	printHostWarnings(c.Context, e, cl)
	return nil
}
