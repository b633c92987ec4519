package main

import (
	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/backupcmd"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/dockercli"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/errortext"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/labcmd"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/simulation"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/top"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
)

// newApp returns the tree of commands.
func newApp(e *cmdenv.Env) *cli.App {
	app := cli.NewApp()
	app.Name, app.Version = "miniswarm", version
	app.Usage = "Turn machines that run Docker Engine into one cluster"
	app.Description = clikit.Choose(cmdenv.ClientOnly,
		"This is a client. Specify a manager with --host ssh://USER@HOST or MINISWARM_HOST.",
		"To start a cluster on this machine, run 'miniswarm init'. It prints the command\nthat adds other machines.")
	app.UsageText = clikit.Choose(cmdenv.ClientOnly,
		"miniswarm --host ssh://deploy@vm1 node ls", "miniswarm init --advertise-addr 192.168.1.10") + `
miniswarm stack deploy -c compose.yml shop
miniswarm service ls
miniswarm service scale shop_web=12
miniswarm ui --sandbox 5    # lessons on a simulated cluster, in a browser`
	app.Reader, app.Writer, app.ErrWriter = e.Stdin, e.Stdout, e.Stderr
	app.ExitErrHandler = func(*cli.Context, error) {} // run returns the exit code
	app.Flags = []cli.Flag{
		&cli.StringFlag{
			Name: cmdenv.FlagHost, Aliases: []string{"H"}, EnvVars: []string{"MINISWARM_HOST"},
			Value: clikit.Choose(cmdenv.ClientOnly, "", daemonclient.DefaultHost),
			Usage: "Daemon socket to connect to, or ssh://USER@HOST",
		},
		&cli.BoolFlag{
			Name:  cmdenv.FlagStale,
			Usage: "Allow ls, ps, inspect and explain without a leader; results may be out of date",
		},
	}
	app.Before = func(c *cli.Context) error {
		if (!c.IsSet(cmdenv.FlagHost) || c.String(cmdenv.FlagHost) == "") && !cmdenv.ClientOnly {
			return c.Set(cmdenv.FlagHost, cmdenv.LocalHost())
		}
		if host := c.String(cmdenv.FlagHost); host != daemonclient.URL(host) {
			return c.Set(cmdenv.FlagHost, daemonclient.URL(host))
		}
		return nil
	}
	app.Commands = append(
		nounCommands(e), // Docker's first: most people look for these
		initCommand(e),
		joinCommand(e),
		leaveCommand(e),
		startCommand(e),
		stopCommand(e),
		tokenCommand(e),
		accessCommand(e),
		updateCommand(e),
		rebalanceCommand(e),
		caCommand(e),
		unlockCommand(e),
		unlockKeyCommand(e),
		infoCommand(e),
		doctorCommand(e),
		top.Command(e),
		eventsCommand(e),
		metricsCommand(e),
		backupcmd.BackupCommand(e),
		backupcmd.RecoverCommand(e),
		backupcmd.RejoinCommand(e),
		simulation.Command(e),
		simulation.RecordCommand(e),
		daemonCommand(e),
		lbCommand(e),
		labcmd.Command(e),
		uiCommand(e),
		completionCommand(e),
		versionCommand(e),
		completeCommand(e),
		supportFilesCommand(),
	)
	if cmdenv.ClientOnly {
		refuseWhatNeedsLinux(app.Commands)
	}
	clikit.Finish(app, cmdenv.GroupServices, cmdenv.GroupCluster, cmdenv.GroupHealth, cmdenv.GroupTools)
	return app
}

// nounCommands returns Docker's commands. Docker's code parses everything after the noun.
func nounCommands(e *cmdenv.Env) []*cli.Command {
	var out []*cli.Command
	for _, noun := range dockercli.Nouns() {
		group := cmdenv.GroupServices
		if noun.Name == "node" {
			group = cmdenv.GroupCluster
		}
		out = append(out, &cli.Command{
			Name: noun.Name, Usage: noun.Usage, Category: group, SkipFlagParsing: true, HideHelp: true,
			Action: func(c *cli.Context) error {
				env := dockerEnv(e, c.String(cmdenv.FlagHost), c.Bool(cmdenv.FlagStale))
				return noun.Run(c.Context, env, c.Args().Slice())
			},
		})
	}
	return out
}

// dockerEnv returns the environment for one of Docker's commands.
func dockerEnv(e *cmdenv.Env, host string, stale bool) dockercli.Env {
	return dockercli.Env{
		Stdin: e.Stdin, Stdout: e.Stdout, Stderr: e.Stderr, Host: host, Version: version, Stale: stale,
		ErrorText: errortext.Rewrite,
	}
}
