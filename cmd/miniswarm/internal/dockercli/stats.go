package dockercli

import (
	"context"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/command/formatter"
	"github.com/docker/cli/cli/command/node"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

// serviceStats returns "service stats".
func serviceStats(dc command.Cli) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "stats [OPTIONS] [SERVICE...]",
		Short: "Display resource usage and bottlenecks of services",
		Example: "  miniswarm service stats\n" +
			"  miniswarm service stats --watch web\n" +
			"  miniswarm service stats --format '{{.Verdict}}' web",
		ValidArgsFunction: completeWith(dc, serviceNames),
	}
	format := addStatsFormat(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		query := url.Values{"service": args, "replicas": {strconv.FormatBool(len(args) > 0)}}
		stats, err := daemonclient.Read[usage.Stats](cmd.Context(), dc.Client(), api.Stats, query)
		if err != nil {
			return err
		}
		if *format == "" || *format == formatter.TableFormatKey {
			return printServiceStats(dc.Out(), &stats)
		}
		return screen.PrintRows(dc.Out(), *format, serviceRow{}, stats.Services,
			func(s usage.ServiceStats) serviceRow { return serviceRow{s} })
	}
	return cmd
}

// nodeStats returns "node stats".
func nodeStats(dc command.Cli) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "stats [OPTIONS] [NODE...]",
		Short: "Display resource usage of nodes",
		Example: "  miniswarm node stats\n" +
			"  miniswarm node stats --watch vm1 vm2\n" +
			"  miniswarm node stats --format '{{.Hostname}} {{.Busy}} {{.CPUs}}'",
		ValidArgsFunction: completeWith(dc, hostnames),
	}
	format := addStatsFormat(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		stats, err := ReadNodeStats(cmd.Context(), dc.Client())
		if err != nil {
			return err
		}
		if len(args) > 0 {
			stats.Problems = nil // they are about all nodes
			if stats.Nodes, err = namedNodes(cmd.Context(), dc.Client(), stats.Nodes, args); err != nil {
				return err
			}
		}
		if *format == "" || *format == formatter.TableFormatKey {
			return printNodeStats(dc.Out(), &stats)
		}
		return screen.PrintRows(dc.Out(), *format, nodeRow{}, stats.Nodes,
			func(n usage.NodeStats) nodeRow { return nodeRow{n} })
	}
	return cmd
}

// ReadNodeStats returns what the nodes use, and the cluster's problems.
func ReadNodeStats(ctx context.Context, cl client.APIClient) (usage.Stats, error) {
	return daemonclient.Read[usage.Stats](ctx, cl, api.Stats, url.Values{"nodes-only": {"true"}})
}

// namedNodes returns the nodes that refs name, as in Docker's commands: by name, by id, or as "self".
func namedNodes(
	ctx context.Context, cl client.APIClient, all []usage.NodeStats, refs []string,
) ([]usage.NodeStats, error) {
	named := map[string]bool{}
	for _, ref := range refs {
		ref, err := node.Reference(ctx, cl, ref)
		if err != nil {
			return nil, err
		}
		n, _, err := cl.NodeInspectWithRaw(ctx, ref)
		if err != nil {
			return nil, err
		}
		named[n.ID] = true
	}
	return slices.DeleteFunc(all, func(n usage.NodeStats) bool { return !named[n.ID] }), nil
}

func addStatsFormat(cmd *cobra.Command) *string {
	return cmd.Flags().String("format", "", `Format output using a Go template, "table", "table TEMPLATE" or "json"`)
}

// serviceRow and nodeRow are rows for Docker's --format.
type (
	serviceRow struct{ usage.ServiceStats }
	nodeRow    struct{ usage.NodeStats }
)

// FullHeader returns the titles of the columns.
func (serviceRow) FullHeader() any { return fieldTitles(reflect.TypeFor[usage.ServiceStats]()) }

// FullHeader returns the titles of the columns.
func (nodeRow) FullHeader() any { return fieldTitles(reflect.TypeFor[usage.NodeStats]()) }

// fieldTitles returns the name of each field of a struct in capitals.
func fieldTitles(t reflect.Type) map[string]string {
	titles := map[string]string{}
	for _, f := range reflect.VisibleFields(t) {
		titles[f.Name] = strings.ToUpper(f.Name)
	}
	return titles
}

func hostnames(ctx context.Context, cl client.APIClient) (names []string, err error) {
	nodes, err := cl.NodeList(ctx, swarm.NodeListOptions{})
	for _, n := range nodes {
		names = append(names, n.Description.Hostname)
	}
	return names, err
}
