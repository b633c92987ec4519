package dockercli

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/docker/cli/cli/command"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/tasklist"
)

// Complete returns the words that may complete current, the word at the cursor, after the words that follow the noun.
func (n Noun) Complete(ctx context.Context, e Env, words []string, current string) []string {
	e.Stderr, e.completing = io.Discard, true
	root, err := n.Root(ctx, e)
	if err != nil {
		return nil
	}
	root.SetArgs(slices.Concat([]string{cobra.ShellCompNoDescRequestCmd, n.Name}, words, []string{current}))
	var out strings.Builder
	root.SetOut(&out)
	root.SetErr(io.Discard)
	if root.ExecuteContext(ctx) != nil {
		return nil
	}
	var found []string
	for line := range strings.Lines(out.String()) {
		line = strings.TrimSpace(line)
		if line != "" && !strings.HasPrefix(line, ":") { // ":4" is a directive to the shell
			found = append(found, line)
		}
	}
	return found
}

// completeFirst completes only the first argument.
func completeFirst(dc command.Cli, list nameLister) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return completions(list(cmd.Context(), dc.Client()))
	}
}

func completeServices(dc command.Cli) cobra.CompletionFunc { return completeFirst(dc, serviceNames) }
func completeTasks(dc command.Cli) cobra.CompletionFunc    { return completeFirst(dc, taskNames) }

// completeReplicaPath completes one of the two paths of "service cp" with SERVICE: and leaves the other one to the
// shell.
func completeReplicaPath(dc command.Cli) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		inReplica := func(arg string) bool { return replicaOf(arg) != "" }
		if len(args) > 1 || slices.ContainsFunc(args, inReplica) {
			return nil, cobra.ShellCompDirectiveDefault
		}
		names, err := serviceNames(cmd.Context(), dc.Client())
		for i := range names {
			names[i] += ":"
		}
		return completions(names, err)
	}
}

func completions(names []string, err error) ([]string, cobra.ShellCompDirective) {
	if err != nil {
		return nil, cobra.ShellCompDirectiveError
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}

func serviceNames(ctx context.Context, cl client.APIClient) (names []string, err error) {
	services, err := cl.ServiceList(ctx, swarm.ServiceListOptions{})
	for _, s := range services {
		names = append(names, s.Spec.Name)
	}
	return names, err
}

// taskNames returns the names of all tasks that run or are to run: SERVICE.SLOT, or the id without a slot.
func taskNames(ctx context.Context, cl client.APIClient) ([]string, error) {
	services, err := cl.ServiceList(ctx, swarm.ServiceListOptions{})
	if err != nil {
		return nil, err
	}
	tasks, err := tasklist.Get(ctx, cl, "desired-state", "running")
	if err != nil {
		return nil, err
	}
	serviceName := make(map[string]string, len(services)) // by id
	for _, s := range services {
		serviceName[s.ID] = s.Spec.Name
	}
	var names []string
	for _, t := range tasks {
		if name := serviceName[t.ServiceID]; t.Slot != 0 && name != "" {
			names = append(names, fmt.Sprintf("%s.%d", name, t.Slot))
		} else {
			names = append(names, t.ID)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}
