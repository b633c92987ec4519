package volume

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command/formatter"
	"github.com/docker/cli/cli/command/inspect"
	"github.com/docker/cli/opts"
	"github.com/docker/docker/api/types/filters"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/volume/volumelist"
	"github.com/miniswarm/miniswarm/internal/volume/volumereport"
)

const listFormat = "table {{.Name}}\t{{.Node}}\t{{.Size}}\t{{.Free}}\t{{.UsedBy}}\t{{.Status}}"

// filterKeys are the keys that --filter accepts.
var filterKeys = []string{"dangling", "label", "name", "node", "service", "state"}

func listCommand(dc CLI) *cobra.Command {
	var (
		quiet  bool
		format string
		filter = opts.NewFilterOpt()
	)
	cmd := &cobra.Command{
		Use: "ls [OPTIONS]", Aliases: []string{"list"}, Short: "List the volumes of all nodes, and their copies",
		Args: cli.NoArgs,
		Example: "  miniswarm volume ls\n  miniswarm volume ls --filter node=vm2 --filter dangling=true\n" +
			"  miniswarm volume ls --format '{{.Name}} {{.Hostname}} {{.State}} {{.Bytes}}'",
		RunE: func(cmd *cobra.Command, _ []string) error {
			matches, err := matcher(filter.Value())
			if err != nil {
				return cli.StatusError{Status: err.Error(), StatusCode: 125}
			}
			ask := api.AskSizes
			if quiet && format == "" {
				ask = api.AskDisks
			}
			list, err := readList(cmd.Context(), dc, ask)
			if err != nil {
				return err
			}
			list.Volumes = slices.DeleteFunc(list.Volumes, func(e volumelist.Entry) bool { return !matches(e) })
			printGaps(dc, list)
			return printList(dc, list, format, quiet)
		},
	}
	f := cmd.Flags()
	f.BoolVarP(&quiet, "quiet", "q", false, "Only display volume names")
	f.StringVar(&format, "format", "", `Format output using a Go template, "table TEMPLATE" or "json"`)
	f.VarP(&filter, "filter", "f", "Filter output ("+strings.Join(filterKeys, ", ")+")")
	var keys []string
	for _, key := range filterKeys {
		keys = append(keys, key+"=")
	}
	_ = cmd.RegisterFlagCompletionFunc("filter", cobra.FixedCompletions(keys, cobra.ShellCompDirectiveNoSpace))
	return cmd
}

// readList returns the volumes with these names, or all.
func readList(ctx context.Context, dc CLI, ask string, names ...string) (volumelist.List, error) {
	query := url.Values{"ask": {ask}, "name": names}
	return daemonclient.Read[volumelist.List](ctx, dc.Client(), api.Volumes, query)
}

// matcher returns the test of the filters. As in the other lists, a name matches by its beginning.
func matcher(args filters.Args) (func(volumelist.Entry) bool, error) {
	for _, key := range args.Keys() {
		if !slices.Contains(filterKeys, key) {
			return nil, fmt.Errorf("invalid filter %q: use one of %s", key, strings.Join(filterKeys, ", "))
		}
	}
	for _, state := range args.Get("state") {
		if !slices.Contains(volumelist.States, volumelist.State(strings.ToLower(state))) {
			return nil, fmt.Errorf("invalid filter state=%s: use current, arriving, spare or outdated", state)
		}
	}
	for _, value := range args.Get("dangling") {
		if _, err := strconv.ParseBool(value); err != nil {
			return nil, fmt.Errorf("invalid filter dangling=%s: use true or false", value)
		}
	}
	return func(e volumelist.Entry) bool {
		passes := func(key string, test func(value string) bool) bool {
			return !args.Contains(key) || slices.ContainsFunc(args.Get(key), test)
		}
		return args.MatchKVList("label", e.Labels) && passes("node", e.IsOn) &&
			passes("name", func(v string) bool { return strings.HasPrefix(e.Name, v) }) &&
			passes("state", func(v string) bool { return strings.EqualFold(string(e.State), v) }) &&
			passes("service", func(v string) bool {
				return slices.ContainsFunc(e.Services, func(s volumelist.Service) bool {
					return strings.EqualFold(s.Name, v) || s.ID == v
				})
			}) &&
			passes("dangling", func(v string) bool { // copies are not dangling: they have options of their own
				want, _ := strconv.ParseBool(v)
				return want == (e.State == volumelist.Current && len(e.Users()) == 0)
			})
	}, nil
}

// printGaps says what the list may lack.
func printGaps(dc CLI, list volumelist.List) {
	const most = 5
	if len(list.Unknown) > 0 {
		names := humanize.FirstFew(list.Unknown, most)
		fmt.Fprintf(dc.Err(), "Nodes with an older miniswarm do not report their volumes, "+
			"so only those of their tasks are listed: %s.\n", names)
	}
	for _, node := range slices.Sorted(maps.Keys(list.Omitted)) {
		fmt.Fprintf(dc.Err(), "A node reports at most %d volumes; %s has %s more. Run 'docker volume ls' there.\n",
			volumereport.Limit, node, humanize.Count(list.Omitted[node], "volume"))
	}
}

func printList(dc CLI, list volumelist.List, format string, quiet bool) error {
	if quiet && (format == "" || format == formatter.TableFormatKey) {
		list.Volumes = slices.CompactFunc(list.Volumes, func(a, b volumelist.Entry) bool { return a.Name == b.Name })
		format = "{{.Name}}"
	}
	if format == "" || format == formatter.TableFormatKey {
		format = listFormat
	}
	header := &row{}
	header.Header = formatter.SubHeaderContext{
		"Name": "NAME", "Node": "NODE", "Hostname": "HOSTNAME", "NodeID": "NODE ID", "Size": "SIZE", "Bytes": "BYTES",
		"Free": "DISK FREE", "UsedBy": "USED BY", "State": "STATE", "Status": "STATUS", "Labels": "LABELS",
	}
	return screen.PrintRows(dc.Out(), format, header, list.Volumes, func(e volumelist.Entry) *row {
		return &row{e: e, now: list.Time}
	})
}

// row has the fields of --format as its methods.
type row struct {
	formatter.HeaderContext
	e   volumelist.Entry
	now time.Time
}

func (r *row) MarshalJSON() ([]byte, error) { return formatter.MarshalJSON(r) }

func (r *row) Name() string     { return r.e.Name }
func (r *row) Node() string     { return r.e.NodeText() }
func (r *row) Hostname() string { return r.e.Node }
func (r *row) NodeID() string   { return r.e.NodeID }
func (r *row) Size() string     { return r.e.SizeText() }
func (r *row) Bytes() int64     { return r.e.Size }
func (r *row) UsedBy() string   { return strings.Join(r.e.Users(), ", ") }
func (r *row) State() string    { return string(r.e.State) }
func (r *row) Status() string   { return r.e.Status(r.now) }

func (r *row) Free() string {
	if r.e.Disk.Total == 0 {
		return "-"
	}
	return volumelist.Bytes(r.e.Disk.Free)
}

func (r *row) Labels() string {
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(r.e.Labels)) {
		pairs = append(pairs, key+"="+r.e.Labels[key])
	}
	return strings.Join(pairs, ",")
}

// inspected is everything that has one name.
type inspected struct {
	Name   string
	Places []volumelist.Entry
}

func inspectCommand(dc CLI) *cobra.Command {
	var format string
	cmd := &cobra.Command{
		Use: "inspect [OPTIONS] VOLUME [VOLUME...]", Short: "Display detailed information on one or more volumes",
		Args: cli.RequiresMinArgs(1), ValidArgsFunction: completeVolumes(dc),
		Example: "  miniswarm volume inspect shop_db\n" +
			"  miniswarm volume inspect -f '{{range .Places}}{{.Node}} {{end}}' shop_db",
		RunE: func(cmd *cobra.Command, args []string) error {
			list, err := readList(cmd.Context(), dc, api.AskSizes, args...)
			if err != nil {
				return err
			}
			return inspect.Inspect(dc.Out(), args, format, func(name string) (any, []byte, error) {
				other := func(e volumelist.Entry) bool { return e.Name != name }
				places := slices.DeleteFunc(slices.Clone(list.Volumes), other)
				if len(places) == 0 {
					printGaps(dc, list)
					return nil, nil, fmt.Errorf("no node reports a volume %s; see 'miniswarm volume ls'", name)
				}
				return inspected{name, places}, nil, nil
			})
		},
	}
	cmd.Flags().StringVarP(&format, "format", "f", "", `Format output using a custom template, or "json"`)
	return cmd
}

// completeVolumes completes with the names of the volumes that are not on the command line yet.
func completeVolumes(dc CLI) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, _ string) (names []string, _ cobra.ShellCompDirective) {
		list, err := readList(cmd.Context(), dc, "")
		if err != nil {
			return nil, cobra.ShellCompDirectiveError
		}
		for _, e := range list.Volumes {
			if !slices.Contains(args, e.Name) {
				names = append(names, e.Name)
			}
		}
		return slices.Compact(names), cobra.ShellCompDirectiveNoFileComp
	}
}
