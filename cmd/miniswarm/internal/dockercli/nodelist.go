package dockercli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/command/formatter"
	"github.com/docker/cli/opts"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/base/release"
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/scheduler"
)

// addResourcesFlag adds --resources to "node ls".
func addResourcesFlag(dc command.Cli, list *cobra.Command) {
	resources, run := list.Flags().Bool("resources", false, "Show reserved and free resources on each node"), list.RunE
	list.RunE = func(cmd *cobra.Command, args []string) error {
		if quiet, _ := cmd.Flags().GetBool("quiet"); quiet || !*resources {
			return run(cmd, args)
		}
		nodes, err := readUsage(dc, cmd)
		if err != nil {
			return err
		}
		format := cmd.Flags().Lookup("format").Value.String()
		if format == "" || format == formatter.TableFormatKey {
			return PrintUsage(dc.Out(), nodes)
		}
		return screen.PrintRows(dc.Out(), format, usageRow{}, nodes,
			func(n scheduler.NodeUsage) usageRow { return usageRow{n} })
	}
}

// usageRow is a node for Docker's --format.
type usageRow struct{ scheduler.NodeUsage }

// FullHeader returns the titles of the columns.
func (usageRow) FullHeader() any {
	titles := map[string]any{
		"NodeID": "ID", "Hostname": "HOSTNAME", "State": "STATE", "Availability": "AVAILABILITY", "Tasks": "TASKS",
	}
	for _, field := range []string{"Total", "Reserved", "Free", "Limit"} {
		title := strings.ToUpper(field)
		titles[field] = map[string]string{"NanoCPUs": title + " NANOCPUS", "MemoryBytes": title + " BYTES", "Generic": title}
	}
	return titles
}

// readUsage returns the usage of the nodes that match the command's filter.
func readUsage(dc command.Cli, cmd *cobra.Command) (all []scheduler.NodeUsage, err error) {
	all, err = daemonclient.Read[[]scheduler.NodeUsage](cmd.Context(), dc.Client(), api.Resources, nil)
	filter, ok := cmd.Flags().Lookup("filter").Value.(*opts.FilterOpt)
	if err != nil || !ok || filter.Value().Len() == 0 {
		return all, err
	}
	nodes, err := dc.Client().NodeList(cmd.Context(), swarm.NodeListOptions{Filters: filter.Value()})
	matches := make(map[string]bool)
	for _, n := range nodes {
		matches[n.ID] = true
	}
	return slices.DeleteFunc(all, func(u scheduler.NodeUsage) bool { return !matches[u.NodeID] }), err
}

// NodeState returns one word for a node: its availability if it is ready and not active, otherwise its state.
func NodeState(u *scheduler.NodeUsage) string {
	if u.State == string(swarm.NodeStateReady) && u.Availability != string(swarm.NodeAvailabilityActive) {
		return u.Availability
	}
	if u.State == string(swarm.NodeStateDisconnected) {
		return "no engine"
	}
	return u.State
}

// PrintUsage prints a table of what is reserved and free on nodes.
func PrintUsage(w io.Writer, nodes []scheduler.NodeUsage) error {
	t := screen.Table(w)
	fmt.Fprint(t, "HOSTNAME\tSTATE\tTASKS\tCPUS RESERVED\tFREE\tMEMORY RESERVED\tFREE")
	generic := slices.ContainsFunc(nodes, func(u scheduler.NodeUsage) bool { return len(u.Total.Generic) > 0 })
	if generic {
		fmt.Fprint(t, "\tOTHER RESERVED")
	}
	cpus, size := scheduler.FormatCPUs, humanize.Bytes
	for _, u := range nodes {
		fmt.Fprintf(t, "\n%s\t%s\t%d\t%s of %s\t%s\t%s of %s\t%s", screen.Plain(cmp.Or(u.Hostname, u.NodeID)),
			screen.Plain(NodeState(&u)), u.Tasks, cpus(u.Reserved.NanoCPUs), cpus(u.Total.NanoCPUs), cpus(u.Free.NanoCPUs),
			size(u.Reserved.MemoryBytes), size(u.Total.MemoryBytes), size(u.Free.MemoryBytes))
		var others []string
		for _, kind := range slices.Sorted(maps.Keys(u.Total.Generic)) {
			others = append(others, fmt.Sprintf("%s %d of %d", kind, u.Reserved.Generic[kind], u.Total.Generic[kind]))
		}
		if generic {
			fmt.Fprint(t, "\t", screen.Plain(strings.Join(others, ", ")))
		}
	}
	fmt.Fprintln(t)
	return t.Flush()
}

// nodeListRecorder keeps the nodes that a command has listed.
type nodeListRecorder struct {
	client.APIClient
	nodes []swarm.Node
}

// NodeList implements client.APIClient.
func (c *nodeListRecorder) NodeList(ctx context.Context, opts swarm.NodeListOptions) (_ []swarm.Node, err error) {
	c.nodes, err = c.APIClient.NodeList(ctx, opts)
	return c.nodes, err
}

// addNodeNotes makes "node ls" say below its table which nodes a recovery waits for, and which versions differ.
func addNodeNotes(rc *recordingCLI, list *cobra.Command) {
	run := list.RunE
	list.RunE = func(cmd *cobra.Command, args []string) error {
		if cmd.Flags().Changed("quiet") || cmd.Flags().Changed("format") {
			return run(cmd, args)
		}
		listed := &nodeListRecorder{APIClient: rc.recorder().APIClient}
		rc.recorder().APIClient = listed
		err := run(cmd, args)
		PrintAwaited(rc.Err(), listed.nodes)
		if err == nil {
			printVersions(cmd.Context(), rc.Err(), rc.Client())
		}
		return err
	}
}

// printVersions names each node's version if they differ. It prints nothing if the caller's key
// lacks permission.
func printVersions(ctx context.Context, w io.Writer, cl client.APIClient) {
	mixed, err := daemonclient.Read[map[string][]string](ctx, cl, api.Versions, nil)
	if err != nil { // there may be no leader
		mixed, _ = daemonclient.Read[map[string][]string](ctx, cl, api.Versions, url.Values{"stale": {"true"}})
	}
	if len(mixed) > 0 {
		fmt.Fprintln(w, "\nThe nodes run different versions of miniswarm:")
	}
	for _, version := range slices.SortedFunc(maps.Keys(mixed), release.Compare) {
		fmt.Fprintf(w, "  %s on %s\n", screen.Plain(version), screen.Plain(strings.Join(mixed[version], ", ")))
	}
}

// PrintAwaited names the nodes that a recovery waits for. Their state is unknown, and their status says what to do.
func PrintAwaited(w io.Writer, nodes []swarm.Node) {
	names := map[string][]string{} // by message
	for _, n := range nodes {
		if n.Status.State == swarm.NodeStateUnknown && n.Status.Message != "" {
			names[n.Status.Message] = append(names[n.Status.Message], cmp.Or(n.Description.Hostname, n.ID))
		}
	}
	for _, message := range slices.Sorted(maps.Keys(names)) {
		slices.Sort(names[message])
		fmt.Fprintf(w, "\n%s: %s.\n", screen.Plain(strings.Join(names[message], ", ")), screen.Plain(message))
	}
}
