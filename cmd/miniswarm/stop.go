package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"

	"github.com/docker/docker/client"
	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/localdaemon"
)

func stopCommand(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name: "stop", Usage: "Stop the daemon on this machine", Category: cmdenv.GroupCluster,
		Description: `Containers keep running, and so does the reverse proxy. After a few seconds
the node is marked Down, and within a minute the cluster replaces its tasks.
Replicas that are pinned to its volumes wait for it. A stack's other replicas
with data in anonymous volumes or writable files wait up to 5 minutes.`,
		UsageText: "miniswarm stop && miniswarm start",
		Action: func(c *cli.Context) error {
			if err := requireLocalDaemon(c); err != nil {
				return err
			}
			stopped, err := stopDaemon(c)
			if err != nil {
				return fmt.Errorf("cannot stop the daemon: %w", err)
			}
			fmt.Fprintln(e.Stdout,
				clikit.Choose(stopped, "Stopped the daemon. Containers keep running.", "The daemon is not running."))
			settings, _ := localdaemon.ReadSettings() // without them, the default holds
			if localdaemon.ProxyRuns(cmp.Or(settings["MINISWARM_RUN_DIR"], defaultRunDir)) {
				fmt.Fprintln(e.Stdout,
					"The reverse proxy still holds ports 80 and 443. To free them, stop the process miniswarm-proxy.")
			}
			return nil
		},
	}
}

// stopDaemon stops the daemon in the way in which it was started, and reports whether it was running.
func stopDaemon(c *cli.Context) (stopped bool, err error) {
	if os.Geteuid() != 0 {
		return false, cmdenv.ErrNeedsRoot
	}
	if pid := localdaemon.BackgroundPID(); pid != 0 {
		return true, localdaemon.StopInBackground(c.Context, pid)
	}
	if stopped, err = localdaemon.StopWithSystemd(c.Context); err != nil {
		return false, err
	}
	cl, err := cmdenv.NewClient(c)
	if err != nil {
		return false, err
	}
	defer cl.Close()
	if _, err := isHanging(c.Context, cl, queryTimeout); !client.IsErrConnectionFailed(err) {
		return false, errors.New("it was not started with 'miniswarm start'; " +
			"to stop it, send SIGTERM to the process 'miniswarm daemon'")
	}
	return stopped, nil
}
