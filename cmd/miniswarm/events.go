package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/client"
	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
)

func eventsCommand(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name: "events", Usage: "Stream events from the cluster and the local Docker Engine",
		Category:  cmdenv.GroupHealth,
		UsageText: "miniswarm events --filter scope=swarm\nminiswarm events --since 10m --until 0s",
		Flags: []cli.Flag{
			&cli.StringSliceFlag{
				Name:  "filter",
				Usage: `Filter events, such as "type=node" or "scope=swarm"`,
			},
			formatFlag(),
			&cli.StringFlag{
				Name:  "since",
				Usage: `Show events since a timestamp ("2026-01-02T13:23:37Z") or relative time ("10m")`,
			},
			&cli.StringFlag{Name: "until", Usage: `Stream events until a timestamp or relative time; "0s" is now`},
		},
		Action: cmdenv.WithClient(e, runEvents),
	}
}

func runEvents(e *cmdenv.Env, c *cli.Context, cl *client.Client) error {
	args := filters.NewArgs()
	for _, f := range c.StringSlice("filter") {
		key, value, ok := strings.Cut(f, "=")
		if !ok {
			return clikit.UsageError("invalid --filter %q: use KEY=VALUE", f)
		}
		args.Add(key, value)
	}
	opts := events.ListOptions{Since: c.String("since"), Until: c.String("until"), Filters: args}
	messages, errs := cl.Events(c.Context, opts)
	for {
		select {
		case m := <-messages:
			if f := c.String("format"); f != "" {
				if err := clikit.PrintFormatted(e.Stdout, f, m); err != nil {
					return err
				}
				continue
			}
			fmt.Fprintln(e.Stdout, eventLine(m))
		case err := <-errs:
			if errors.Is(err, io.EOF) || errors.Is(err, context.Canceled) || c.Context.Err() != nil {
				return nil
			}
			return err
		}
	}
}

// eventLine returns an event in the format of "docker events".
func eventLine(m events.Message) string {
	line := fmt.Sprintf("%s %s %s %s", time.Unix(0, m.TimeNano).Format("2006-01-02T15:04:05.000000000Z07:00"), m.Type,
		m.Action, m.Actor.ID)
	var attrs []string
	for _, k := range slices.Sorted(maps.Keys(m.Actor.Attributes)) {
		attrs = append(attrs, k+"="+m.Actor.Attributes[k])
	}
	if len(attrs) > 0 {
		line += " (" + strings.Join(attrs, ", ") + ")"
	}
	return line
}
