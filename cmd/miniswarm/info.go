package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"github.com/docker/go-units"
	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/dockercli"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/errortext"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/settings"
)

func infoCommand(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name: "info", Usage: "Display node and cluster information", Category: cmdenv.GroupHealth,
		UsageText: "miniswarm info\nminiswarm info --format '{{.Swarm.NodeID}}'",
		Flags:     []cli.Flag{formatFlag()},
		Action:    cmdenv.WithClient(e, runInfo),
	}
}

func formatFlag() cli.Flag {
	return &cli.StringFlag{Name: "format", Aliases: []string{"f"}, Usage: `Format output using a Go template or "json"`}
}

func runInfo(e *cmdenv.Env, c *cli.Context, cl *client.Client) error {
	info, err := cl.Info(c.Context)
	if err != nil {
		return err
	}
	if f := c.String("format"); f != "" {
		return clikit.PrintFormatted(e.Stdout, f, info)
	}
	printSwarmInfo(e.Stdout, info.Swarm)
	if info.Swarm.Cluster != nil {
		printLastBackup(c.Context, e.Stdout, cl)
	}
	fmt.Fprintf(e.Stdout,
		"Engine:\n Name: %s\n Version: %s\n Containers: %d (running %d)\n CPUs: %d\n Memory: %.1f GiB\n", info.Name,
		info.ServerVersion, info.Containers, info.ContainersRunning, info.NCPU, float64(info.MemTotal)/(1<<30))
	for _, w := range info.Warnings {
		if strings.Contains(w, "two-manager configuration") {
			w = dockercli.TwoManagersWarning
		}
		fmt.Fprintln(e.Stderr, w)
	}
	return nil
}

// printLastBackup prints nothing if the leader does not respond, because the rest of "info" must still work.
func printLastBackup(ctx context.Context, w io.Writer, cl *client.Client) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	if last, err := daemonclient.Read[cluster.Backup](ctx, cl, api.LastBackup, nil); err == nil {
		title := "Last Complete Backup"
		if problems.BackupLacks(last) != "" {
			title = "Last Backup"
		}
		fmt.Fprintf(w, " %s: %s\n", title, problems.DescribeBackup(last, time.Now()))
	}
}

// printSwarmInfo prints what "docker info" prints about the swarm, in the same format, and miniswarm's settings.
func printSwarmInfo(w io.Writer, s swarm.Info) {
	fmt.Fprintf(w, "Swarm: %s\n", s.LocalNodeState)
	if s.LocalNodeState == swarm.LocalNodeStateInactive || s.LocalNodeState == swarm.LocalNodeStateLocked {
		return
	}
	fmt.Fprintf(w, " NodeID: %s\n", s.NodeID)
	if s.Error != "" {
		fmt.Fprintf(w, " Error: %s\n", errortext.PlainWords(s.Error))
	}
	fmt.Fprintf(w, " Is Manager: %v\n", s.ControlAvailable)
	if s.Cluster != nil {
		fmt.Fprintf(w, " ClusterID: %s\n Managers: %d\n Nodes: %d\n", s.Cluster.ID, s.Managers, s.Nodes)
		printSettings(w, s.Cluster)
	}
	fmt.Fprintf(w, " Node Address: %s\n Manager Addresses:\n", s.NodeAddr)
	for _, m := range s.RemoteManagers {
		fmt.Fprintf(w, "  %s\n", m.Addr)
	}
}

func printSettings(w io.Writer, cl *swarm.ClusterInfo) {
	if len(cl.DefaultAddrPool) > 0 {
		fmt.Fprintf(w, " Default Address Pool: %s\n SubnetSize: %d\n", strings.Join(cl.DefaultAddrPool, "  "),
			cl.SubnetSize)
	}
	if cl.DataPathPort > 0 {
		fmt.Fprintf(w, " Data Path Port: %d\n", cl.DataPathPort)
	}
	var historyLimit int64
	if p := cl.Spec.Orchestration.TaskHistoryRetentionLimit; p != nil {
		historyLimit = *p
	}
	var oldSnapshots uint64
	if p := cl.Spec.Raft.KeepOldSnapshots; p != nil {
		oldSnapshots = *p
	}
	fmt.Fprintf(w, " Orchestration:\n  Task History Retention Limit: %d\n", historyLimit)
	fmt.Fprintf(w, " Raft:\n  Snapshot Interval: %d\n  Number of Old Snapshots to Retain: %d\n",
		cl.Spec.Raft.SnapshotInterval, oldSnapshots)
	fmt.Fprintf(w, "  Heartbeat Tick: %d\n  Election Tick: %d\n", cl.Spec.Raft.HeartbeatTick, cl.Spec.Raft.ElectionTick)
	fmt.Fprintf(w, " Dispatcher:\n  Heartbeat Period: %s\n", units.HumanDuration(cl.Spec.Dispatcher.HeartbeatPeriod))
	ca := cl.Spec.CAConfig
	fmt.Fprintf(w, " CA Configuration:\n  Expiry Duration: %s\n  Force Rotate: %d\n",
		units.HumanDuration(ca.NodeCertExpiry), ca.ForceRotate)
	if len(ca.ExternalCAs) > 0 {
		fmt.Fprintln(w, "  External CAs:")
		for _, external := range ca.ExternalCAs {
			fmt.Fprintf(w, "    %s: %s\n", external.Protocol, external.URL)
		}
	}
	fmt.Fprintf(w, " Autolock Managers: %v\n", cl.Spec.EncryptionConfig.AutoLockManagers)
	fmt.Fprintf(w, " Root Rotation In Progress: %v\n", cl.RootRotationInProgress)
	fmt.Fprintln(w, " Settings of miniswarm:")
	for _, s := range settings.Of(settings.Cluster) {
		switch {
		case s.Type == settings.PEM && cl.Spec.Labels[s.Label] != "":
			fmt.Fprintf(w, "  %s: set\n", s.Name)
		case s.Label != "" && s != settings.KeyRotation && s.Text(cl.Spec.Labels) != "":
			fmt.Fprintf(w, "  %s: %s\n", s.Name, s.Text(cl.Spec.Labels))
		}
	}
}
