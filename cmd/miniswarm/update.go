package main

import (
	"fmt"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/scheduler"
)

func updateCommand(e *env) *cli.Command {
	return &cli.Command{
		Name: "update", Usage: "Change the cluster's settings", Category: groupCluster,
		Description: `Settings that you do not name stay as they are. To update a service, run
'miniswarm service update'.`,
		UsageText: `miniswarm update --task-history-limit 10
miniswarm update --autolock=true
miniswarm update --external-ca protocol=cfssl,url=https://ca:8888
miniswarm update --external-ca ''                  # stop using an external CA`,
		Flags: append(withoutDefaults(append(settingsFlags(), rebalanceFlags()...)),
			&cli.BoolFlag{Name: "autolock", Usage: "Require the unlock key when a manager restarts (true or false)"},
			externalCAFlag(),
			&cli.BoolFlag{Name: "rotate-network-keys", Usage: "Make all nodes replace their WireGuard keys now"},
		),
		Action: func(c *cli.Context) error { return runUpdate(e, c) },
	}
}

// settingsFlags are the flags for the cluster's settings, with the defaults of a new cluster.
func settingsFlags() []cli.Flag {
	return []cli.Flag{
		&cli.DurationFlag{
			Name:  "cert-expiry",
			Value: 90 * 24 * time.Hour,
			Usage: "How long the certificates of nodes are valid, such as 720h",
		},
		&cli.DurationFlag{
			Name:  "dispatcher-heartbeat",
			Value: time.Second,
			Usage: "Heartbeat period; a silent node is Down after three periods, later in a large or overloaded cluster",
		},
		&cli.Uint64Flag{Name: "max-snapshots", Usage: "Number of old snapshots of the cluster's data to keep"},
		&cli.Uint64Flag{
			Name:  "snapshot-interval",
			Value: 10000,
			Usage: "Number of changes between snapshots of the cluster's data",
		},
		&cli.StringFlag{
			Name:  "strategy",
			Usage: `Where new tasks go: "spread" over the nodes, or "pack" onto few`,
			Action: func(_ *cli.Context, name string) error {
				_, err := scheduler.ParseStrategy(name)
				return err
			},
		},
		&cli.Int64Flag{
			Name:  "task-history-limit",
			Value: 5,
			Usage: "Tasks to keep per replica, counting the current one; -1 keeps all",
		},
	}
}

// withoutDefaults removes the defaults from flags.
func withoutDefaults(flags []cli.Flag) []cli.Flag {
	for _, f := range flags {
		switch f := f.(type) {
		case *cli.Int64Flag:
			f.Value = 0
		case *cli.Uint64Flag:
			f.Value = 0
		case *cli.DurationFlag:
			f.Value = 0
		}
	}
	return flags
}

// applySettings changes the settings for which the command line has a flag.
func applySettings(c *cli.Context, spec *swarm.Spec) {
	applyEncryptionFlags(c, spec)
	if c.IsSet("task-history-limit") {
		limit := c.Int64("task-history-limit")
		spec.Orchestration.TaskHistoryRetentionLimit = &limit
	}
	if c.IsSet("dispatcher-heartbeat") {
		spec.Dispatcher.HeartbeatPeriod = c.Duration("dispatcher-heartbeat")
	}
	if c.IsSet("strategy") {
		if spec.Labels == nil {
			spec.Labels = make(map[string]string)
		}
		spec.Labels[scheduler.LabelStrategy] = c.String("strategy")
	}
	if c.IsSet("cert-expiry") {
		spec.CAConfig.NodeCertExpiry = c.Duration("cert-expiry")
	}
	if c.IsSet("snapshot-interval") {
		spec.Raft.SnapshotInterval = c.Uint64("snapshot-interval")
	}
	if c.IsSet("max-snapshots") {
		keep := c.Uint64("max-snapshots")
		spec.Raft.KeepOldSnapshots = &keep
	}
	if c.IsSet("autolock") {
		spec.EncryptionConfig.AutoLockManagers = c.Bool("autolock")
	}
}

func runUpdate(e *env, c *cli.Context) error {
	if c.NumFlags() == 0 {
		return cli.ShowSubcommandHelp(c)
	}
	cl, err := newClient(c)
	if err != nil {
		return err
	}
	defer cl.Close()
	sw, err := cl.SwarmInspect(c.Context)
	if err != nil {
		return withAdvice(err, c)
	}
	wasLocked := sw.Spec.EncryptionConfig.AutoLockManagers
	applySettings(c, &sw.Spec)
	applyRebalanceFlags(c, &sw.Spec)
	if c.IsSet("external-ca") {
		if sw.Spec.CAConfig.ExternalCAs, err = parseExternalCAs(c, sw.TLSInfo.TrustRoot); err != nil {
			return err
		}
	}
	if err := cl.SwarmUpdate(c.Context, sw.Version, sw.Spec, swarm.UpdateFlags{}); err != nil {
		return withAdvice(err, c)
	}
	fmt.Fprintln(e.stdout, "Cluster updated.")
	if c.IsSet("task-history-limit") && c.Int64("task-history-limit") < 0 {
		fmt.Fprintln(e.stdout, "A negative task history limit means no limit: ended tasks are kept forever.")
	}
	if c.IsSet("dispatcher-heartbeat") && c.Duration("dispatcher-heartbeat") == 0 {
		fmt.Fprintln(e.stdout, "A heartbeat period of 0s means the default, 1s.")
	}
	if sw.Spec.EncryptionConfig.AutoLockManagers && !wasLocked {
		return printUnlockKey(c.Context, e, cl)
	}
	return nil
}
