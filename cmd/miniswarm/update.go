package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
	"github.com/miniswarm/miniswarm/internal/settings"
)

func updateCommand(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name: "update", Usage: "Update cluster settings", Category: cmdenv.GroupCluster,
		Description: `Settings that you do not specify are unchanged. To update a service, run
'miniswarm service update'.`,
		UsageText: `miniswarm update --task-history-limit 10
miniswarm update --autolock=true
miniswarm update --notify https://chat.example.com/hooks/TOKEN --notify-test
miniswarm update --external-ca protocol=cfssl,url=https://ca:8888
miniswarm update --external-ca ''                  # stop using an external CA`,
		Flags:  slices.Concat(settingFlags(settings.AtUpdate), []cli.Flag{externalCAFlag()}, notifyFlags()),
		Action: func(c *cli.Context) error { return runUpdate(e, c) },
	}
}

func runUpdate(e *cmdenv.Env, c *cli.Context) error {
	if c.NumFlags() == 0 {
		return cli.ShowSubcommandHelp(c)
	}
	url, err := notifyURL(e, c)
	if err != nil {
		return clikit.UsageError("%v", err)
	}
	cl, err := cmdenv.NewClient(c)
	if err != nil {
		return err
	}
	defer cl.Close()
	if slices.ContainsFunc(c.LocalFlagNames(), func(name string) bool { return !strings.HasPrefix(name, "notify") }) {
		if err := updateSettings(e, c, cl); err != nil {
			return err
		}
	}
	return updateNotify(e, c, cl, url)
}

func updateSettings(e *cmdenv.Env, c *cli.Context, cl *client.Client) error {
	sw, err := cl.SwarmInspect(c.Context)
	if err != nil {
		return cmdenv.WithAdvice(err, c)
	}
	wasLocked := sw.Spec.EncryptionConfig.AutoLockManagers
	if err := applySettings(c, &sw.ClusterInfo); err != nil {
		return err
	}
	if c.IsSet("external-ca") {
		if sw.Spec.CAConfig.ExternalCAs, err = parseExternalCAs(c, sw.TLSInfo.TrustRoot); err != nil {
			return err
		}
	}
	if err := cl.SwarmUpdate(c.Context, sw.Version, sw.Spec, swarm.UpdateFlags{}); err != nil {
		return cmdenv.WithAdvice(err, c)
	}
	fmt.Fprintln(e.Stdout, "Cluster updated.")
	if c.IsSet("task-history-limit") && c.Int64("task-history-limit") < 0 {
		fmt.Fprintln(e.Stdout, "A negative task history limit means no limit: finished tasks are kept forever.")
	}
	if c.IsSet("dispatcher-heartbeat") && c.Duration("dispatcher-heartbeat") == 0 {
		fmt.Fprintf(e.Stdout, "A heartbeat period of 0s means the default, %s.\n", settings.Heartbeat.Default)
	}
	if sw.Spec.EncryptionConfig.AutoLockManagers && !wasLocked {
		return printUnlockKey(c.Context, e, cl)
	}
	return nil
}
