package main

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/client"
	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
)

// auditLogCommand returns "access log", which prints the audit log: who did what.
func auditLogCommand(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name: "log", Aliases: []string{"logs"},
		Usage:     "Show the audit log: changes, commands, exports and denied requests",
		UsageText: "miniswarm access log --tail 20\nminiswarm access log --who ci --json",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "who", Usage: "Show only this grant or login"},
			&cli.UintFlag{Name: "tail", Aliases: []string{"n"},
				Usage: "Number of lines to show from the end of the log", DefaultText: "all"},
			&cli.BoolFlag{Name: "json", Usage: "Print one JSON object per line"},
		},
		Action: cmdenv.WithClient(e, printAuditLog),
	}
}

func printAuditLog(e *cmdenv.Env, c *cli.Context, cl *client.Client) error {
	if c.NArg() > 0 {
		return clikit.UsageError("miniswarm access log takes no argument; choose a grant or login with --who NAME")
	}
	log, err := daemonclient.Read[api.AuditLogResponse](c.Context, cl, api.AuditLog, nil)
	if err != nil {
		return err
	}
	if !log.On {
		fmt.Fprintln(e.Stderr,
			"This cluster has no grants, so the audit log is disabled. 'miniswarm access create' enables it.")
		if len(log.Entries) == 0 {
			return nil
		}
	}
	lines := slices.DeleteFunc(log.Entries, func(l *cluster.AccessEntry) bool {
		return c.IsSet("who") && l.Who != c.String("who") && l.Who != "key "+c.String("who")
	})
	if tail := c.Uint("tail"); c.IsSet("tail") && tail < uint(len(lines)) {
		lines = lines[len(lines)-int(tail):]
	}
	if c.Bool("json") {
		for _, l := range lines {
			if err := json.NewEncoder(e.Stdout).Encode(l); err != nil {
				return err
			}
		}
		return nil
	}
	table := screen.Table(e.Stdout)
	fmt.Fprintln(table, "WHEN\tWHO\tRESULT\tWHAT")
	for _, l := range lines {
		what := l.What
		if l.Reason != "" {
			what += " (" + l.Reason + ")"
		}
		if l.Count > 1 {
			what += fmt.Sprintf(", %d times", l.Count)
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", l.Time.Local().Format(time.DateTime), l.Who, l.Result, what)
	}
	return table.Flush()
}
