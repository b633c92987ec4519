// Package clikit makes our own commands behave like Docker's, although they are made with another library.
//
// It orders flags and arguments, words the errors of a wrong command line, and writes the help, the completions and the
// manual pages. It also implements --format, and quotes words for a shell.
package clikit

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/dockercli"
	"github.com/miniswarm/miniswarm/internal/api/timeout"
)

// Finish gives an app and all its commands their help, --timeout, and errors for wrong flags and arguments. The help
// lists the commands by their categories, in the order of groups.
func Finish(app *cli.App, groups ...string) {
	var notFound error // of "lab help nosuch"; the library's hook cannot return it
	app.CommandNotFound = func(c *cli.Context, name string) {
		notFound = unknownCommand(c.Command.HelpName, name, c.Command.Subcommands)
	}
	app.After = func(*cli.Context) error { return notFound }
	app.Action = func(c *cli.Context) error {
		if c.Args().Present() {
			return unknownCommand("miniswarm", c.Args().First(), app.Commands)
		}
		return cli.ShowAppHelp(c)
	}
	app.OnUsageError = flagErrors("miniswarm")
	app.CustomAppHelpTemplate = asTemplate(appHelp(app, groups))
	for _, c := range app.Commands {
		finishCommand("miniswarm", c)
	}
}

// finishCommand gives a command and its subcommands their help, and errors for wrong flags and arguments.
func finishCommand(parent string, c *cli.Command) {
	path := parent + " " + c.Name
	c.OnUsageError = flagErrors(path)
	if hint, ok := takeNoArguments[strings.TrimPrefix(path, "miniswarm ")]; ok {
		refuseArguments(path, hint, c)
	}
	if slices.Contains(waitingCommands, strings.TrimPrefix(path, "miniswarm ")) {
		addTimeout(c)
	}
	if len(c.Subcommands) > 0 && c.Action == nil {
		c.Action = func(ctx *cli.Context) error {
			if ctx.Args().Present() {
				return unknownCommand(path, ctx.Args().First(), c.Subcommands)
			}
			return cli.ShowSubcommandHelp(ctx)
		}
	}
	if !c.SkipFlagParsing {
		c.CustomHelpTemplate = asTemplate(commandHelp(path, c))
	}
	for _, sub := range c.Subcommands {
		finishCommand(path, sub)
	}
}

// shortFlag matches a flag in the library's errors, which have one dash where people type two.
var shortFlag = regexp.MustCompile(`(flag |for |not defined: |argument: )-(\w[\w-]+)`)

// unparsedFlag matches the end of Go's error for a value of the wrong type, which does not name the right type.
var unparsedFlag = regexp.MustCompile(` --?([\w-]+): parse error$`)

// expectedValues say what to type, by the type that the help shows for a flag.
var expectedValues = map[string]string{
	"bool":     "use true or false",
	"int":      "use a whole number",
	"uint":     "use a whole number, 0 or more",
	"float":    "use a number such as 0.5",
	"duration": "use a number with the unit ms, s, m or h, such as 5ms, 90s or 48h",
}

func flagErrors(path string) cli.OnUsageErrorFunc {
	return func(c *cli.Context, err error, _ bool) error {
		text := shortFlag.ReplaceAllString(err.Error(), "$1--$2")
		if m := unparsedFlag.FindStringSubmatch(text); m != nil {
			expected := ""
			for _, f := range c.Command.Flags {
				if slices.Contains(f.Names(), m[1]) {
					expected = expectedValues[describeFlag(f).Value.Type()]
				}
			}
			text = strings.TrimSuffix(text, "parse error") + cmp.Or(expected, "wrong type of value")
		}
		return UsageError("%s: %s\nSee '%[1]s --help'.", path, text)
	}
}

// UsageError returns the error of a command line that makes no sense.
func UsageError(format string, args ...any) error {
	return cli.Exit(fmt.Sprintf(format, args...), dockercli.ExitUsage)
}

// waitingCommands are those of our own commands that wait for the daemon or for other nodes.
var waitingCommands = []string{
	"init", "join", "leave", "start", "stop", "ca", "backup", "recover", "rejoin", "lab up", "rebalance",
}

// addTimeout adds --timeout to a command.
func addTimeout(c *cli.Command) {
	var limit timeout.Limit
	c.Flags = append(c.Flags, &cli.GenericFlag{
		Name: timeout.Flag, Value: &limit, Usage: "Stop waiting and fail after this time, such as 90s",
	})
	act := c.Action
	c.Action = func(c *cli.Context) error {
		return limit.Run(c.Context, func(ctx context.Context) error {
			c.Context = ctx
			return act(c)
		})
	}
}
