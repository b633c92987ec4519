package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/dockercli"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/labcmd"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
)

// completeName is the hidden command that the completion scripts run. Its arguments are the words before the cursor,
// without the program's name, and the beginning of the word at the cursor, which may be empty.
const completeName = "__complete"

func completionCommand(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name:      "completion",
		Usage:     "Print the completion script for a shell",
		ArgsUsage: "bash|zsh|fish",
		Category:  cmdenv.GroupTools,
		UsageText: `source <(miniswarm completion bash)
miniswarm completion zsh > ~/.zfunc/_miniswarm
miniswarm completion fish > ~/.config/fish/completions/miniswarm.fish`,
		Action: func(c *cli.Context) error {
			script, ok := clikit.CompletionScripts[c.Args().First()]
			if !ok || c.NArg() != 1 {
				return clikit.UsageError("miniswarm completion: name your shell: bash, zsh or fish")
			}
			_, err := fmt.Fprint(e.Stdout, script)
			return err
		},
	}
}

func completeCommand(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name: completeName, Hidden: true, SkipFlagParsing: true, HideHelp: true,
		Action: func(c *cli.Context) error {
			words := c.Args().Slice()
			if len(words) == 0 {
				return nil
			}
			last := len(words) - 1
			for _, found := range complete(c.Context, e, c.App, c.String(cmdenv.FlagHost), words[:last], words[last]) {
				if strings.HasPrefix(found, words[last]) {
					fmt.Fprintln(e.Stdout, found)
				}
			}
			return nil
		},
	}
}

// complete returns the words that may follow words; current is the beginning of the one at the cursor.
func complete(ctx context.Context, e *cmdenv.Env, app *cli.App, host string, words []string, current string) []string {
	cmd, n := clikit.FindCommand(app, words)
	if cmd != nil && cmd.SkipFlagParsing {
		nouns := dockercli.Nouns()
		i := slices.IndexFunc(nouns, func(n dockercli.Noun) bool { return n.Name == cmd.Name })
		if i < 0 {
			return nil
		}
		host = daemonclient.URL(clikit.FlagValue(words[:n], host, cmdenv.FlagHost, "H"))
		return nouns[i].Complete(ctx, dockerEnv(e, host, false), words[n:], current)
	}
	inLab := slices.Contains(words, "lab")
	if inLab && words[len(words)-1] == "--to" {
		return labcmd.Hosts(words)
	}
	return clikit.Complete(app, words, current, func(cmd *cli.Command) []string {
		if inLab {
			return labcmd.Hosts(words)
		}
		return fixedArguments[cmd.Name]
	})
}

var fixedArguments = map[string][]string{"token": {"worker", "manager"}, "completion": {"bash", "fish", "zsh"}}
