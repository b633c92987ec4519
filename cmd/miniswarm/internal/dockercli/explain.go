package dockercli

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
)

// explainService returns "service explain".
func explainService(dc command.Cli) *cobra.Command {
	var (
		limit   uint
		verbose bool
	)
	cmd := &cobra.Command{
		Use:   "explain [OPTIONS] SERVICE",
		Short: "Explain the placement of a service's tasks",
		Args:  cli.ExactArgs(1),
		Example: "  miniswarm service explain web\n" +
			"  miniswarm service explain --verbose --tasks 3 web\n" +
			"  miniswarm service explain --format json web",
		ValidArgsFunction: completeServices(dc),
	}
	format := addExplainFormat(cmd)
	cmd.Flags().BoolVarP(&verbose, "verbose", "v", false, "Show all nodes, and why each can or cannot run a task")
	cmd.Flags().UintVar(&limit, "tasks", 20, "Number of tasks to explain")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		query := make(url.Values)
		if cmd.Flags().Changed("tasks") {
			query.Set("limit", strconv.FormatUint(uint64(limit), 10))
		}
		if !verbose {
			query.Set("compact", "1")
		}
		if !verbose && *format == "" {
			query.Set("summary", "1")
		}
		return printExplanation(cmd.Context(), dc, api.ExplainService.URL(query, args[0]), *format)
	}
	return cmd
}

// explainTask returns "task explain".
func explainTask(dc command.Cli) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "explain [OPTIONS] TASK",
		Short: "Explain the placement of a task",
		Args:  cli.ExactArgs(1),
		Example: "  miniswarm task explain 4f0k6wn3trid\n" +
			"  miniswarm task explain web.3\n" +
			"  miniswarm task explain --format json web.3",
		ValidArgsFunction: completeTasks(dc),
	}
	format := addExplainFormat(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		id, err := findTask(cmd.Context(), dc.Client(), args[0])
		if err != nil {
			return err
		}
		err = printExplanation(cmd.Context(), dc, api.ExplainTask.Path(id), *format)
		return suggestExplainService(cmd.Context(), dc.Client(), id, err)
	}
	return cmd
}

func addExplainFormat(cmd *cobra.Command) *string {
	return cmd.Flags().String("format", "", `Output format: "json" prints all details`)
}

// printExplanation prints the daemon's response as text or JSON.
func printExplanation(ctx context.Context, dc command.Cli, path, format string) error {
	if format != "" && format != "json" {
		text := fmt.Sprintf(`invalid --format %q: use "json", or leave it out for text`, format)
		return cli.StatusError{Status: text, StatusCode: ExitUsage}
	}
	body, err := daemonclient.Get(ctx, dc.Client(), path)
	if err != nil {
		return err
	}
	if format == "json" {
		_, err = fmt.Fprintln(dc.Out(), strings.TrimSpace(string(body)))
		return err
	}
	var response api.Summary
	if err := json.Unmarshal(body, &response); err != nil {
		return daemonclient.AdviseVersions(fmt.Errorf("cannot read the daemon's response: %w", err))
	}
	_, err = fmt.Fprintln(dc.Out(), strings.TrimRight(response.Text, "\n"))
	return err
}

// suggestExplainService adds the right command to the error that there is no such task, if a service has the name.
func suggestExplainService(ctx context.Context, cl client.APIClient, ref string, err error) error {
	if !apierror.NotFound.Caused(err) {
		return err
	}
	if _, _, inspectErr := cl.ServiceInspectWithRaw(ctx, ref, swarm.ServiceInspectOptions{}); inspectErr != nil {
		return err
	}
	return advice.Add(err, "%[1]s is a service. Run 'miniswarm service explain %[1]s'.", ref)
}
