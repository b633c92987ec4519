// Package volume has the command "miniswarm volume": the named volumes of all nodes, managed from any manager.
//
// Docker's "volume" command knows one engine only, so none of its code is used. Each subcommand has a file here.
package volume

import (
	"github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/streams"
	"github.com/spf13/cobra"
)

// CLI is the environment of the subcommands.
type CLI interface {
	command.Cli
	// Terminal is standard output for a display of progress. Out would spell out its escape codes.
	Terminal() *streams.Out
}

// Command returns "volume".
func Command(dc CLI) *cobra.Command {
	cmd := &cobra.Command{Use: "volume", Short: "Manage volumes", Args: cli.NoArgs, RunE: command.ShowHelp(dc.Err())}
	cmd.AddCommand(listCommand(dc), inspectCommand(dc), removeCommand(dc))
	cmd.AddCommand(moveCommand(dc), copyCommand(dc))
	cmd.AddCommand(exportCommand(dc), importCommand(dc))
	return cmd
}
