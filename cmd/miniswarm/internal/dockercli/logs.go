package dockercli

import (
	"fmt"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strings"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/cli/cli/command"
	"github.com/docker/docker/api/types/swarm"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/base/timetext"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
)

const (
	tailUsage  = "Number of lines to show from the end, counted across all tasks"
	sinceUsage = `Show logs since a timestamp ("2026-01-02 13:23") or relative time ("42m", "2d"), ` +
		"including removed tasks"
	untilUsage   = "Show logs before a timestamp or relative time, including removed tasks"
	noColorUsage = "Do not colorize task names"
)

// taskName matches SERVICE.SLOT.ID[@NODE], as each line shows it. The name of a service has no dot.
var taskName = regexp.MustCompile(`^.+\.\w+\.([a-z0-9]{12,25})(?:@.+)?$`)

// adaptLogs makes "service logs" show the logs of all tasks as one. It also accepts SERVICE.SLOT, and a task's name.
func adaptLogs(dc command.Cli, cmd *cobra.Command) {
	cmd.Flags().Lookup("tail").Usage = tailUsage
	cmd.Flags().Lookup("since").Usage = sinceUsage
	cmd.Flags().String("until", "", untilUsage)
	cmd.Flags().Bool("no-color", false, noColorUsage)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ctx, cl := cmd.Context(), dc.Client()
		ref, err := findTask(ctx, cl, taskName.ReplaceAllString(args[0], "$1"))
		if err != nil {
			return err
		}
		route := api.ServiceLogs
		if _, _, err = cl.ServiceInspectWithRaw(ctx, ref, swarm.ServiceInspectOptions{}); cerrdefs.IsNotFound(err) {
			route = api.TaskLogs
			if _, _, err = cl.TaskInspectWithRaw(ctx, ref); cerrdefs.IsNotFound(err) {
				if taskName.MatchString(args[0]) && !cmd.Flag("since").Changed { // retained logs need --since
					_ = cmd.Flags().Set("since", "1970-01-02") // the flag takes any text
				}
				if cmd.Flag("since").Changed || cmd.Flag("until").Changed { // the task may have been removed
					if err = showLogs(dc, cmd, route, ref, nil); !apierror.NotFound.Caused(err) {
						return err
					}
				}
				return fmt.Errorf("no such task or service: %s; 'miniswarm service ls' lists the services", ref)
			}
		}
		if err != nil {
			return err
		}
		return showLogs(dc, cmd, route, ref, nil)
	}
}

// stackLogs returns "stack logs".
func stackLogs(dc command.Cli) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "logs [OPTIONS] [STACK [SERVICE...]]",
		Short: "Show the logs of a stack's services in chronological order",
		Args:  cobra.ArbitraryArgs,
		Example: "  miniswarm stack logs -f --tail 20 shop\n" +
			"  miniswarm stack logs --since 10m shop web db",
		RunE: func(cmd *cobra.Command, args []string) error {
			if strings.TrimSpace(args[0]) == "" {
				return fmt.Errorf("invalid stack name %q: it must not be empty", args[0])
			}
			return showLogs(dc, cmd, api.StackLogs, args[0], args[1:])
		},
		ValidArgsFunction: func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
			services, err := dc.Client().ServiceList(cmd.Context(), swarm.ServiceListOptions{})
			var names []string
			seen := map[string]bool{"": true}
			for _, s := range services {
				switch stack := s.Spec.Labels[cluster.LabelStack]; {
				case len(args) == 0 && !seen[stack]:
					names, seen[stack] = append(names, stack), true
				case len(args) > 0 && stack == args[0]:
					names = append(names, strings.TrimPrefix(s.Spec.Name, stack+"_"))
				}
			}
			return completions(names, err)
		},
	}
	f := cmd.Flags()
	f.BoolP("follow", "f", false, "Follow log output")
	f.BoolP("timestamps", "t", false, "Show timestamps")
	f.StringP("tail", "n", "all", tailUsage)
	f.String("since", "", sinceUsage)
	f.String("until", "", untilUsage)
	f.Bool("details", false, "Show extra details provided to logs")
	f.Bool("raw", false, "Do not prefix lines with task names")
	f.Bool("no-color", false, noColorUsage)
	f.Bool("no-resolve", false, "Do not map IDs to Names in output")
	f.Bool("no-task-ids", false, "Do not include task IDs in output")
	f.Bool("no-trunc", false, "Do not truncate output")
	return cmd
}

// showLogs prints the logs of a task, a service or a stack, as the command's flags say.
func showLogs(dc command.Cli, cmd *cobra.Command, route api.Route, name string, services []string) error {
	value := func(flag string) string { return cmd.Flag(flag).Value.String() }
	isSet := func(flag string) bool { return value(flag) == "true" }
	format := logFormat{
		raw: isSet("raw"), timestamps: isSet("timestamps"), details: isSet("details"),
		noResolve: isSet("no-resolve"), noTaskIDs: isSet("no-task-ids"), noTrunc: isSet("no-trunc"),
		color: dc.Out().IsTerminal() && dc.Err().IsTerminal() && !isSet("no-color") &&
			os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb",
	}
	query := url.Values{
		"stdout": {"1"}, "stderr": {"1"}, "details": {"1"}, "service": services,
		"follow": {value("follow")}, "timestamps": {value("timestamps")}, "tail": {strings.ToLower(value("tail"))},
	}
	since, until, err := timetext.Range(value("since"), value("until"), time.Now())
	if err != nil {
		return err
	}
	if since.After(time.Now()) {
		fmt.Fprintf(dc.Err(), "Warning: --since means %s, which is in the future.\n", since.Format(time.RFC3339))
	}
	if !since.IsZero() {
		query.Set("since", unixTime(since))
	}
	if !until.IsZero() {
		query.Set("until", unixTime(until))
	}
	path := route.URL(query, name)
	body, err := daemonclient.Open(cmd.Context(), dc.Client(), route.Method(), path, http.Header{}, nil)
	if err != nil {
		return err
	}
	defer body.Close()
	return format.print(dc.Out(), dc.Err(), body)
}

// unixTime returns a time as the API takes it, for which 0 means no time.
func unixTime(t time.Time) string {
	if !t.After(time.Unix(0, 0)) {
		t = time.Unix(0, 1)
	}
	return fmt.Sprintf("%d.%09d", t.Unix(), t.Nanosecond())
}
