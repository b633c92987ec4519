package main

import (
	"cmp"
	"fmt"
	"io"
	"runtime"
	"slices"
	"text/tabwriter"

	"github.com/docker/docker/api"
	"github.com/docker/docker/api/types"
	"github.com/docker/docker/client"
	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
)

func versionCommand(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name: "version", Usage: "Show the client, daemon and Docker Engine versions", Category: cmdenv.GroupTools,
		UsageText: "miniswarm version\nminiswarm version --format json",
		Flags:     []cli.Flag{formatFlag()},
		Before: func(c *cli.Context) error {
			if c.String(cmdenv.FlagHost) == "" && c.String("format") == "" { // the action only asks for a host
				printClientVersion(e.Stdout, api.DefaultVersion)
			}
			return nil
		},
		Action: cmdenv.WithClient(e, func(e *cmdenv.Env, c *cli.Context, cl *client.Client) error {
			server, err := cl.ServerVersion(c.Context)
			format := c.String("format")
			if err == nil && format != "" {
				return clikit.PrintFormatted(e.Stdout, format, map[string]any{"Client": version, "Server": server})
			}
			if format == "" {
				printClientVersion(e.Stdout, cl.ClientVersion())
			}
			if err != nil {
				return err
			}
			return printServerVersion(e.Stdout, server)
		}),
	}
}

// versionColumn is the column of the values in "docker version".
const versionColumn = 20

func printClientVersion(w io.Writer, api string) {
	fmt.Fprintln(w, "Client:")
	for _, kv := range [][2]string{
		{"Version", version},
		{"API version", api},
		{"Go version", runtime.Version()},
		{"OS/Arch", runtime.GOOS + "/" + runtime.GOARCH},
	} {
		fmt.Fprintf(w, "%-*s%s\n", versionColumn, " "+kv[0]+":", kv[1])
	}
}

// versionDetails are the details of a component that are shown, with their labels, in Docker's order.
var versionDetails = [][2]string{
	{"GoVersion", "Go version"}, {"GitCommit", "Git commit"}, {"BuildTime", "Built"}, {"KernelVersion", "Kernel"},
}

// printServerVersion prints the versions of the daemon and of the engine's components, the daemon first.
func printServerVersion(w io.Writer, v types.Version) error {
	fmt.Fprintln(w, "\nServer:")
	out := tabwriter.NewWriter(w, versionColumn, 1, 1, ' ', 0)
	components := slices.Clone(v.Components)
	slices.SortStableFunc(components, func(a, b types.ComponentVersion) int {
		return cmp.Compare(componentRank(a.Name), componentRank(b.Name))
	})
	for _, c := range components {
		fmt.Fprintf(out, " %s:\n  Version:\t%s\n", c.Name, c.Version)
		if c.Name == daemonComponent {
			fmt.Fprintf(out, "  API version:\t%s (minimum version %s)\n", v.APIVersion, v.MinAPIVersion)
		}
		for _, d := range versionDetails {
			if text := c.Details[d[0]]; text != "" {
				fmt.Fprintf(out, "  %s:\t%s\n", d[1], text)
			}
		}
		if c.Details["Os"] != "" {
			fmt.Fprintf(out, "  OS/Arch:\t%s/%s\n", c.Details["Os"], c.Details["Arch"])
		}
	}
	return out.Flush()
}

// daemonComponent is the name of our daemon among the engine's components.
const daemonComponent = "miniswarm"

func componentRank(name string) int {
	if name == daemonComponent {
		return 0
	}
	return 1
}
