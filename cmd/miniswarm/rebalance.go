package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/dockercli"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/api/timeout"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

// This file has the command for rebalancing, which redistributes replicas evenly across nodes.

func rebalanceCommand(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name: "rebalance", Usage: "Redistribute replicas evenly across nodes", Category: cmdenv.GroupServices,
		ArgsUsage: "[SERVICE...]",
		Description: `Moves as few replicas as possible, for example after a node has returned. Each
moves in its service's update order. Replicas with a local volume stay. To
rebalance automatically, run 'miniswarm update --rebalance auto'.`,
		UsageText: `miniswarm rebalance --dry-run
miniswarm rebalance web api`,
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "dry-run", Usage: "Show the moves without making changes"},
			&cli.BoolFlag{Name: "detach", Aliases: []string{"d"}, Usage: "Do not wait for the moves to finish"},
		},
		Action: func(c *cli.Context) error { return cmdenv.WithAdvice(runRebalance(e, c), c) },
	}
}

// movedTask returns the newest task that a rebalance has created for a replica, or the zero task.
func movedTask(m api.ReplicaMove, tasks []swarm.Task) (newest swarm.Task) {
	for _, t := range tasks {
		isOfReplica := t.ServiceID == m.ServiceID && strings.HasSuffix(m.Replica, "."+strconv.Itoa(t.Slot))
		if isOfReplica && t.Labels[cluster.LabelMovedTo] != "" && t.ID != m.TaskID && t.CreatedAt.After(newest.CreatedAt) {
			newest = t
		}
	}
	return newest
}

func runRebalance(e *cmdenv.Env, c *cli.Context) error {
	cl, err := cmdenv.NewClient(c)
	if err != nil {
		return err
	}
	defer cl.Close()
	plan, err := daemonclient.Rebalance(c.Context, cl, c.Args().Slice(), c.Bool("dry-run"))
	if err != nil {
		return dockercli.SuggestServices(c.Context, func() client.APIClient { return cl }, err)
	}
	explainsSkips := c.Bool("dry-run") || c.NArg() > 0 // most services with data are skipped every time
	if explainsSkips {
		for _, s := range plan.Skipped {
			fmt.Fprintf(e.Stdout, "Service %s is not rebalanced: %s.\n", s.Service, s.Reason)
		}
	}
	if len(plan.Moves) == 0 {
		switch {
		case len(plan.Skipped) == 0: // skipped services may well be uneven
			fmt.Fprintln(e.Stdout, "Nothing to move: no move would spread the replicas more evenly.")
		case explainsSkips:
			fmt.Fprintln(e.Stdout, "Nothing was moved.")
		default:
			fmt.Fprintf(e.Stdout, "Nothing was moved; --dry-run lists %s.\n",
				humanize.Count(len(plan.Skipped), "skipped service"))
		}
		return nil
	}
	table := screen.Table(e.Stdout)
	fmt.Fprintln(table, "REPLICA\tFROM\tTO")
	for _, m := range plan.Moves {
		fmt.Fprintf(table, "%s\t%s\t%s\n", m.Replica, m.From, m.To)
	}
	if err := table.Flush(); err != nil {
		return fmt.Errorf("cannot print the moves: %w", err)
	}
	if c.Bool("dry-run") {
		fmt.Fprintf(e.Stdout, "%s would move. Nothing was changed.\n", humanize.Count(len(plan.Moves), "replica"))
	}
	if c.Bool("dry-run") || c.Bool("detach") {
		return nil
	}
	if err := waitForMoves(c.Context, e.Stdout, cl, plan.Moves); err == nil || c.Context.Err() == nil {
		return err
	}
	const continues = "The moves continue in the background; 'miniswarm task ls' shows where the replicas run."
	if cause := context.Cause(c.Context); errors.Is(cause, timeout.ErrExpired) {
		return timeout.Explained{Err: advice.Add(cause, continues)}
	}
	fmt.Fprintln(e.Stderr, "Stopped waiting.", continues) // after Ctrl-C, no error is printed
	return c.Context.Err()
}

// waitForMoves prints each move when it has ended. It returns an error if a replica was not moved.
func waitForMoves(ctx context.Context, out io.Writer, cl client.APIClient, moves []api.ReplicaMove) error {
	tick := time.NewTicker(500 * time.Millisecond)
	defer tick.Stop()
	var failures []error
	for len(moves) > 0 {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
		services := filters.NewArgs()
		for _, m := range moves {
			services.Add("service", m.ServiceID)
		}
		tasks, err := cl.TaskList(ctx, swarm.TaskListOptions{Filters: services})
		if err != nil {
			return fmt.Errorf("cannot check the progress of the moves, which continue in the background: %w", err)
		}
		byID := make(map[string]swarm.Task, len(tasks))
		for _, t := range tasks {
			byID[t.ID] = t
		}
		moves = slices.DeleteFunc(moves, func(m api.ReplicaMove) bool {
			old, next := byID[m.TaskID], movedTask(m, tasks)
			hasFailed := outcome.HasFailed(next) && next.CreatedAt.After(old.CreatedAt)
			switch isReplaced := old.DesiredState != swarm.TaskStateRunning; {
			case isReplaced && next.DesiredState == swarm.TaskStateRunning && next.Status.State == swarm.TaskStateRunning:
				fmt.Fprintf(out, "%s moved from %s to %s\n", m.Replica, m.From, m.To)
			case isReplaced && hasFailed:
				failures = append(failures, fmt.Errorf("%s was stopped on %s, and has failed on %s: %s; "+
					"'miniswarm task ls' shows its restarts", m.Replica, m.From, m.To, next.Status.Err))
			case isReplaced && (next.DesiredState == swarm.TaskStateReady || next.DesiredState == swarm.TaskStateRunning):
				return false // with stop-first, it starts now
			case isReplaced:
				fmt.Fprintf(out, "%s was replaced or removed during its move, for example by an update; "+
					"'miniswarm rebalance --dry-run' shows what is left to move\n", m.Replica)
			case old.Labels[cluster.LabelMoveError] != "":
				failures = append(failures,
					fmt.Errorf("%s stays on %s, because its move was canceled: %s",
						m.Replica, m.From, old.Labels[cluster.LabelMoveError]))
			default:
				return false
			}
			return true
		})
	}
	return errors.Join(failures...)
}
