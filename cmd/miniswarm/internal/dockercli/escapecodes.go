package dockercli

import (
	"slices"

	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/streams"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/internal/base/screen"
)

// The output streams of a command show terminal escape codes as text (screen.Escaping). This file has the exceptions.

// markTerminals tells Docker's streams whether they write to a terminal. They cannot detect one through the escaping
// writer.
func markTerminals(dc command.Cli, e Env) {
	dc.Out().SetIsTerminal(streams.NewOut(screen.Raw(e.Stdout)).IsTerminal())
	dc.Err().SetIsTerminal(streams.NewOut(screen.Raw(e.Stderr)).IsTerminal())
}

// useRawStreamsForData gives the raw, unescaped streams to the subcommands that print data.
func useRawStreamsForData(dc *command.DockerCli, noun *cobra.Command, e Env) {
	for _, sub := range noun.Commands() {
		run := sub.RunE
		if run == nil {
			continue
		}
		sub.RunE = func(cmd *cobra.Command, args []string) error {
			if printsData(cmd, dc.Out().IsTerminal()) {
				// These two options have no errors.
				_ = command.WithOutputStream(screen.Raw(e.Stdout))(dc)
				_ = command.WithErrorStream(screen.Raw(e.Stderr))(dc)
			}
			return run(cmd, args)
		}
	}
}

// printsData reports whether the output of a subcommand must stay as it is: what a container wrote, a file, or a value
// that a script takes from "inspect" with a template.
func printsData(cmd *cobra.Command, terminal bool) bool {
	if cmd.Name() != "inspect" {
		return slices.Contains([]string{"logs", "exec", "run", "cp", "config", "export"}, cmd.Name())
	}
	format, _ := cmd.Flags().GetString("format")
	pretty, _ := cmd.Flags().GetBool("pretty") // not every inspect has the flag
	return !terminal && !pretty && !slices.Contains([]string{"", "json", "pretty"}, format)
}
