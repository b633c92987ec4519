package dockercli

import (
	"cmp"
	"context"
	"fmt"
	"sort"

	"github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/command/service"
	"github.com/docker/cli/cli/command/stack/formatter"
	"github.com/docker/cli/cli/command/stack/options"
	stackswarm "github.com/docker/cli/cli/command/stack/swarm"
	"github.com/docker/cli/cli/flags"
	"github.com/docker/cli/opts"
	"github.com/docker/docker/client"
	"github.com/fvbommel/sortorder"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/stack"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
)

//lint:file-ignore SA1019 see commands.go

const filterUsage = "Filter output based on conditions provided"

// newStackCommand returns "stack" with the subcommands that Docker's code carries out. Docker's own command would link
// its Compose loader, with a second YAML library and a second validator of schemas.
func newStackCommand(dc command.Cli) *cobra.Command {
	cmd := &cobra.Command{
		Use: "stack [OPTIONS]", Short: "Manage Swarm stacks", Args: cli.NoArgs, RunE: command.ShowHelp(dc.Err()),
	}
	cmd.PersistentFlags().String("orchestrator", "", "")
	cmd.PersistentFlags().Lookup("orchestrator").Deprecated = "option will be ignored"
	cmd.PersistentFlags().Lookup("orchestrator").Hidden = true
	cmd.AddCommand(stackList(dc), stackTasks(dc), stackServices(dc), stackRemove(dc))
	return cmd
}

func stackList(dc command.Cli) *cobra.Command {
	cmd := &cobra.Command{
		Use: "ls [OPTIONS]", Aliases: []string{"list"}, Short: "List stacks",
		Args: cli.NoArgs, ValidArgsFunction: cobra.NoFileCompletions,
	}
	format := cmd.Flags().String("format", "", flags.FormatHelp)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		all, err := stackswarm.GetStacks(cmd.Context(), dc.Client())
		if err != nil {
			return err
		}
		sort.Slice(all, func(i, j int) bool { return sortorder.NaturalLess(all[i].Name, all[j].Name) })
		out := formatter.Context{Output: dc.Out(), Format: formatter.SwarmStackTableFormat}
		if *format != "" && *format != formatter.TableFormatKey {
			out.Format = formatter.Format(*format)
		}
		return formatter.StackWrite(out, all)
	}
	return cmd
}

func stackTasks(dc command.Cli) *cobra.Command {
	o := options.PS{Filter: opts.NewFilterOpt()}
	cmd := &cobra.Command{
		Use: "ps [OPTIONS] [STACK]", Short: "List the tasks in the stack",
		Args: cobra.MatchAll(cli.RequiresMaxArgs(1), stack.ValidNames), ValidArgsFunction: completeWith(dc, stackNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			o.Namespace = args[0]
			return stackswarm.RunPS(cmd.Context(), dc, o)
		},
	}
	f := cmd.Flags()
	f.VarP(&o.Filter, "filter", "f", filterUsage)
	f.StringVar(&o.Format, "format", "", flags.FormatHelp)
	f.BoolVar(&o.NoResolve, "no-resolve", false, "Do not map IDs to Names")
	f.BoolVar(&o.NoTrunc, "no-trunc", false, "Do not truncate output")
	f.BoolVarP(&o.Quiet, "quiet", "q", false, "Only display task IDs")
	return cmd
}

func stackServices(dc command.Cli) *cobra.Command {
	o := options.Services{Filter: opts.NewFilterOpt()}
	cmd := &cobra.Command{
		Use: "services [OPTIONS] [STACK]", Short: "List the services in the stack",
		Args: cobra.MatchAll(cli.RequiresMaxArgs(1), stack.ValidNames), ValidArgsFunction: completeWith(dc, stackNames),
		RunE: func(cmd *cobra.Command, args []string) error {
			o.Namespace = args[0]
			all, err := stackswarm.GetServices(cmd.Context(), dc, o)
			if err != nil {
				return err
			}
			if len(all) == 0 {
				fmt.Fprintln(dc.Err(), "Nothing found in stack:", o.Namespace)
				return nil
			}
			format := o.Format
			if !o.Quiet {
				format = cmp.Or(format, dc.ConfigFile().ServicesFormat)
			}
			layout := service.NewListFormat(cmp.Or(format, formatter.TableFormatKey), o.Quiet)
			return service.ListFormatWrite(formatter.Context{Output: dc.Out(), Format: layout}, all) // it sorts them
		},
	}
	f := cmd.Flags()
	f.VarP(&o.Filter, "filter", "f", filterUsage)
	f.StringVar(&o.Format, "format", "", flags.FormatHelp)
	f.BoolVarP(&o.Quiet, "quiet", "q", false, "Only display IDs")
	return cmd
}

func stackRemove(dc command.Cli) *cobra.Command {
	cmd := &cobra.Command{
		Use: "rm [OPTIONS] STACK [STACK...]", Aliases: []string{"remove", "down"}, Short: "Remove one or more stacks",
		Args: cobra.MatchAll(cli.RequiresMinArgs(1), stack.ValidNames), ValidArgsFunction: completeWith(dc, stackNames),
	}
	detach := cmd.Flags().BoolP("detach", "d", true, "Do not wait for stack removal")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		for _, name := range args {
			err := daemonclient.CheckStackAccess(cmd.Context(), dc.Client(), dc.DockerEndpoint().Host, name, true)
			if err != nil {
				return err
			}
		}
		return stackswarm.RunRemove(cmd.Context(), dc, options.Remove{Namespaces: args, Detach: *detach})
	}
	return cmd
}

func stackNames(ctx context.Context, cl client.APIClient) (names []string, err error) {
	stacks, err := stackswarm.GetStacks(ctx, cl)
	for _, s := range stacks {
		names = append(names, s.Name)
	}
	return names, err
}
