package main

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/docker/docker/client"
	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/dockercli"
	"github.com/miniswarm/miniswarm/internal/api/daemonclient"
)

const (
	flagHost  = "host"
	flagStale = "stale"
)

// The groups in the list of commands.
const (
	groupServices = "Services"
	groupCluster  = "Cluster"
	groupHealth   = "Health and recovery"
	groupTools    = "Tools"
)

// newApp returns the tree of commands.
func newApp(e *env) *cli.App {
	app := cli.NewApp()
	app.Name, app.Version = "miniswarm", version
	app.Usage = "Turn machines that run Docker Engine into one cluster"
	app.Reader, app.Writer, app.ErrWriter = e.stdin, e.stdout, e.stderr
	app.ExitErrHandler = func(*cli.Context, error) {} // run returns the exit code
	app.Flags = []cli.Flag{
		&cli.StringFlag{
			Name:    flagHost,
			Aliases: []string{"H"},
			EnvVars: []string{"MINISWARM_HOST"},
			Value:   daemonclient.DefaultHost,
			Usage:   "Socket of the daemon, or ssh://USER@HOST",
		},
		&cli.BoolFlag{
			Name:  flagStale,
			Usage: "Let ls, ps, inspect and explain work while the cluster has no leader; they may show old data",
		},
	}
	app.Before = func(c *cli.Context) error {
		if !c.IsSet(flagHost) {
			return c.Set(flagHost, localHost())
		}
		if host := c.String(flagHost); host != daemonclient.URL(host) {
			return c.Set(flagHost, daemonclient.URL(host))
		}
		return nil
	}
	var notFound error // of "lab help nosuch"; the library's hook cannot return it
	app.CommandNotFound = func(c *cli.Context, name string) {
		notFound = unknownCommand(c.Command.HelpName, name, c.Command.Subcommands)
	}
	app.After = func(*cli.Context) error { return notFound }
	app.Commands = append(
		nounCommands(e), // Docker's first: most people look for these
		initCommand(e),
		joinCommand(e),
		leaveCommand(e),
		startCommand(e),
		stopCommand(e),
		tokenCommand(e),
		updateCommand(e),
		rebalanceCommand(e),
		caCommand(e),
		unlockCommand(e),
		unlockKeyCommand(e),
		infoCommand(e),
		doctorCommand(e),
		topCommand(e),
		eventsCommand(e),
		metricsCommand(e),
		backupCommand(e),
		recoverCommand(e),
		rejoinCommand(e),
		simulateCommand(e),
		recordCommand(e),
		daemonCommand(e),
		lbCommand(e),
		labCommand(e),
		uiCommand(e),
		completionCommand(e),
		versionCommand(e),
		completeCommand(e),
		supportFilesCommand(),
	)
	app.Action = func(c *cli.Context) error {
		if c.Args().Present() {
			return unknownCommand("miniswarm", c.Args().First(), app.Commands)
		}
		return cli.ShowAppHelp(c)
	}
	app.OnUsageError = flagErrors("miniswarm")
	app.CustomAppHelpTemplate = asTemplate(appHelp(app))
	for _, c := range app.Commands {
		finishCommand("miniswarm", c)
	}
	return app
}

// nounCommands returns Docker's commands. Docker's code parses everything after the noun.
func nounCommands(e *env) []*cli.Command {
	var out []*cli.Command
	for _, noun := range dockercli.Nouns() {
		group := groupServices
		if noun.Name == "node" {
			group = groupCluster
		}
		out = append(out, &cli.Command{
			Name: noun.Name, Usage: noun.Usage, Category: group, SkipFlagParsing: true, HideHelp: true,
			Action: func(c *cli.Context) error {
				return noun.Run(c.Context, e.docker(c.String(flagHost), c.Bool(flagStale)), c.Args().Slice())
			},
		})
	}
	return out
}

// docker returns the environment for one of Docker's commands.
func (e *env) docker(host string, stale bool) dockercli.Env {
	return dockercli.Env{
		Stdin: e.stdin, Stdout: e.stdout, Stderr: e.stderr, Host: host, Version: version, Stale: stale,
		ErrorText: errorText,
	}
}

// newClient returns a client of the daemon that the command line names.
func newClient(c *cli.Context) (*client.Client, error) {
	return daemonclient.New(c.String(flagHost), version)
}

// withAdvice adds what to do if err says that the daemon cannot be reached.
func withAdvice(err error, c *cli.Context) error {
	return daemonclient.WithAdvice(err, c.String(flagHost))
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
	"duration": "use a number with the unit s, m or h, such as 90s, 5m or 48h",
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
		return usageError("%s: %s\nSee '%[1]s --help'.", path, text)
	}
}

// usageError returns the error of a command line that makes no sense.
func usageError(format string, args ...any) error {
	return cli.Exit(fmt.Sprintf(format, args...), exitUsage)
}
