package dockercli

import (
	"context"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"

	"github.com/docker/cli/cli/command"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/api/tasklist"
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
		inReplica := func(arg string) bool { return replicaOf(runtime.GOOS, arg) != "" }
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

// nameLister returns the names of all objects of one kind.
type nameLister func(context.Context, client.APIClient) ([]string, error)

// filterKeys are the keys that --filter of a command accepts.
var filterKeys = map[string][]string{
	"config ls":      {"id=", "label=", "name="},
	"network ls":     {"driver=", "id=", "label=", "name=", "scope=", "type="},
	"node ls":        {"id=", "label=", "membership=", "name=", "node.label=", "role="},
	"node ps":        {"desired-state=", "id=", "label=", "name="},
	"secret ls":      {"id=", "label=", "name="},
	"service ls":     {"id=", "label=", "mode=", "name="},
	"service ps":     {"desired-state=", "id=", "name=", "node="},
	"stack ps":       {"desired-state=", "id=", "name=", "node="},
	"stack services": {"id=", "label=", "mode=", "name="},
	"task ls":        {"desired-state=", "id=", "label=", "name=", "node=", "service="},
}

// completeByName completes names where Docker's commands offer ids or nothing.
func completeByName(dc command.Cli, noun *cobra.Command) {
	for _, sub := range noun.Commands() {
		path := noun.Name() + " " + sub.Name()
		for kind, list := range map[string]nameLister{"secret": secretNames, "config": configNames} {
			if path == kind+" rm" || path == kind+" inspect" {
				sub.ValidArgsFunction = completeWith(dc, list)
			}
			for _, flag := range []string{kind, kind + "-add", kind + "-rm"} {
				completeFlag(sub, flag, completeWith(dc, list))
			}
		}
		if keys := filterKeys[path]; keys != nil {
			completeFlag(sub, "filter", cobra.FixedCompletions(keys, cobra.ShellCompDirectiveNoSpace))
		}
		if path == "service exec" || path == "service forward" {
			sub.ValidArgsFunction = completeReplicas(dc)
		}
	}
}

// completeFlag sets the completion of a flag, if the command has the flag.
func completeFlag(cmd *cobra.Command, name string, complete cobra.CompletionFunc) {
	if cmd.Flags().Lookup(name) == nil || cmd.RegisterFlagCompletionFunc(name, complete) == nil {
		return
	}
	// Docker has registered an empty completion, and Cobra keeps the first one of a flag. A copy is another flag.
	flags := cmd.Flags()
	cmd.ResetFlags()
	replacement := *flags.Lookup(name)
	cmd.Flags().AddFlag(&replacement)
	cmd.Flags().AddFlagSet(flags)
	_ = cmd.RegisterFlagCompletionFunc(name, complete) // cannot fail: the flag exists and is new
}

// completeWith completes with the names that are not on the command line yet.
func completeWith(dc command.Cli, list nameLister) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		names, err := list(cmd.Context(), dc.Client())
		return completions(slices.DeleteFunc(names, func(n string) bool { return slices.Contains(args, n) }), err)
	}
}

// completeReplicas completes the name of a service, and after a dot its slots.
func completeReplicas(dc command.Cli) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, current string) ([]string, cobra.ShellCompDirective) {
		if strings.Contains(current, ".") {
			return completeTasks(dc)(cmd, args, current)
		}
		return completeServices(dc)(cmd, args, current)
	}
}

func secretNames(ctx context.Context, cl client.APIClient) (names []string, err error) {
	secrets, err := cl.SecretList(ctx, swarm.SecretListOptions{})
	for _, s := range secrets {
		names = append(names, s.Spec.Name)
	}
	return names, err
}

func configNames(ctx context.Context, cl client.APIClient) (names []string, err error) {
	configs, err := cl.ConfigList(ctx, swarm.ConfigListOptions{})
	for _, c := range configs {
		names = append(names, c.Spec.Name)
	}
	return names, err
}
