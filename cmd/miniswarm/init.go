package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/dockercli"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// The first lines that init and join print are worded as Docker's, because scripts look for them.

func initCommand(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name: "init", Usage: "Initialize a cluster on this machine", Category: cmdenv.GroupCluster,
		Description: `Starts the miniswarm daemon if it is not running, and prints the command that
adds other machines. To restore a cluster that has lost half or more of its
managers, use 'miniswarm recover' instead.`,
		UsageText: `miniswarm init
miniswarm init --advertise-addr 192.168.1.10
miniswarm init --advertise-addr eth1 --autolock
miniswarm init --external-ca protocol=cfssl,url=https://ca:8888,cacert=ca.pem`,
		Flags: append(
			append(cmdenv.AddressFlags(), settingFlags(settings.AtCreation)...),
			availabilityFlag(),
			externalCAFlag(),
			&cli.BoolFlag{
				Name:  "force-new-cluster",
				Usage: "Make this manager the only one of its cluster (same as 'miniswarm recover')",
			},
		),
		Action: func(c *cli.Context) error { return runInit(c.Context, e, c) },
	}
}

func availabilityFlag() cli.Flag {
	return &cli.StringFlag{
		Name:  "availability",
		Value: "active",
		Usage: `Availability of the node: "active", "pause" or "drain"`,
	}
}

func parseAvailability(c *cli.Context) (swarm.NodeAvailability, error) {
	switch a := swarm.NodeAvailability(strings.ToLower(c.String("availability"))); a {
	case swarm.NodeAvailabilityActive, swarm.NodeAvailabilityPause, swarm.NodeAvailabilityDrain:
		return a, nil
	default:
		return "", clikit.UsageError("invalid --availability %q: use active, pause or drain", c.String("availability"))
	}
}

func runInit(ctx context.Context, e *cmdenv.Env, c *cli.Context) error {
	availability, err := parseAvailability(c)
	if err != nil {
		return err
	}
	var asked swarm.ClusterInfo
	if err := applySettings(c, &asked); err != nil {
		return err
	}
	if err := initialExternalCAs(c, &asked.Spec.CAConfig); err != nil {
		return err
	}
	cl, started, err := cmdenv.ConnectOrStart(ctx, e, c)
	if err != nil {
		return err
	}
	defer cl.Close()
	if started && !c.Bool("force-new-cluster") {
		if resumed, err := printResumed(ctx, e, cl); err != nil {
			return err
		} else if resumed {
			return errors.Join(confirmEncryption(ctx, c, cl), confirmAutolock(ctx, c, cl))
		}
	}
	req := swarm.InitRequest{
		Spec:            asked.Spec,
		ListenAddr:      c.String("listen-addr"),
		AdvertiseAddr:   c.String("advertise-addr"),
		DataPathAddr:    c.String("data-path-addr"),
		DataPathPort:    asked.DataPathPort,
		DefaultAddrPool: asked.DefaultAddrPool,
		SubnetSize:      asked.SubnetSize,
		Availability:    availability,
		ForceNewCluster: c.Bool("force-new-cluster"),
	}
	req.AutoLockManagers = c.Bool("autolock")
	id, err := cl.SwarmInit(ctx, req)
	if err != nil {
		return cmdenv.WithAdvice(err, c)
	}
	if err := confirmEncryption(ctx, c, cl); err != nil {
		if req.AutoLockManagers {
			return fmt.Errorf("%w\nAlso run 'miniswarm unlock-key' now and keep the key: a restart needs it", err)
		}
		return err
	}
	defer printHostWarnings(ctx, e, cl)
	fmt.Fprintf(e.Stdout, "Swarm initialized: current node (%s) is now a manager.\n\n", id)
	if err := printJoinCommand(ctx, e, cl, swarm.NodeRoleWorker); err != nil {
		err = unreadJoinCommand(err, req.AutoLockManagers && !req.ForceNewCluster)
		if req.AutoLockManagers && req.ForceNewCluster {
			return fmt.Errorf("%w\nAlso run 'miniswarm unlock-key' now and keep the key: a restart needs it", err)
		}
		return err
	}
	fmt.Fprintln(e.Stdout, "To add a manager to this cluster, run 'miniswarm token manager'.")
	if req.ForceNewCluster {
		nodes, _ := cl.NodeList(ctx, swarm.NodeListOptions{}) // 'node ls' says the same later
		dockercli.PrintAwaited(e.Stdout, nodes)
	} else {
		fmt.Fprintln(e.Stdout,
			"Where a tutorial says 'docker node', 'service' or 'stack', type 'miniswarm' instead of 'docker'.")
	}
	if req.AutoLockManagers {
		fmt.Fprintln(e.Stdout)
		return printUnlockKey(ctx, e, cl)
	}
	return nil
}

// confirmAutolock returns an error if init was asked for autolock, but the cluster already existed without it.
func confirmAutolock(ctx context.Context, c *cli.Context, cl *client.Client) error {
	if !c.Bool("autolock") {
		return nil
	}
	info, err := cl.Info(ctx)
	if err != nil {
		return fmt.Errorf("cannot check whether the cluster has autolock: %w", err)
	}
	sw := info.Swarm
	if sw.LocalNodeState == swarm.LocalNodeStateLocked ||
		sw.Cluster != nil && sw.Cluster.Spec.EncryptionConfig.AutoLockManagers {
		return nil
	}
	return errors.New("--autolock was not applied, because the cluster existed before; " +
		"run 'miniswarm update --autolock=true' on a manager")
}

// unreadJoinCommand returns the error for a new cluster whose join command cannot be read. With hasNewKey, the
// cluster has an unlock key that nobody has seen yet.
func unreadJoinCommand(err error, hasNewKey bool) error {
	problem := "its join command cannot be read"
	var next string
	switch down := client.IsErrConnectionFailed(err); {
	case down && hasNewKey:
		problem = "the daemon stopped responding before the unlock key was read (the daemon's log may say why)"
		next = "A restart needs that key, so start over: " +
			"run 'miniswarm start', then 'miniswarm leave --force', then init again."
	case down:
		problem = "the daemon then stopped responding (its log may say why)"
		next = "Run 'miniswarm start', then 'miniswarm token worker' to get the join command."
	case hasNewKey:
		next = "Do not repeat init. Get the join command with 'miniswarm token worker'.\n" +
			"Before the daemon restarts, get the unlock key with 'miniswarm unlock-key' and keep it."
	default:
		next = "Do not repeat init. Get the join command with 'miniswarm token worker'."
	}
	// The cause comes last, so that a "try again" below it refers to these commands and not to init.
	return fmt.Errorf("the cluster was created, but %s\n%s\nCause: %w", problem, next, err)
}

// printResumed reports whether this machine is part of a cluster already, and says so. Then only its daemon was
// missing.
func printResumed(ctx context.Context, e *cmdenv.Env, cl *client.Client) (bool, error) {
	member, err := isMember(ctx, cl)
	if member {
		fmt.Fprintln(e.Stdout, "This machine is already part of a cluster; only its daemon had to be started.\n"+
			"No new cluster was created, and no setting was changed; 'miniswarm info' shows the cluster.")
	}
	return member, err
}

// printJoinCommand prints the command that adds a node with the role.
func printJoinCommand(ctx context.Context, e *cmdenv.Env, cl *client.Client, role swarm.NodeRole) error {
	sw, err := cl.SwarmInspect(ctx)
	if err != nil {
		return err
	}
	info, err := cl.Info(ctx)
	if err != nil {
		return err
	}
	addr := info.Swarm.NodeAddr
	for _, m := range info.Swarm.RemoteManagers {
		if m.NodeID == info.Swarm.NodeID {
			addr = m.Addr
		}
	}
	fmt.Fprintf(e.Stdout,
		"To add a %s to this cluster, run the following command:\n\n    miniswarm join --token %s %s\n\n", role,
		joinToken(sw, role), addr)
	return nil
}

func joinToken(sw swarm.Swarm, role swarm.NodeRole) string {
	if role == swarm.NodeRoleManager {
		return sw.JoinTokens.Manager
	}
	return sw.JoinTokens.Worker
}

// confirmEncryption returns an error if init was asked to encrypt and the cluster does not. The cluster may have
// existed before.
func confirmEncryption(ctx context.Context, c *cli.Context, cl *client.Client) error {
	if !c.Bool("encrypt") {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	for {
		all, err := cl.NetworkList(ctx, network.ListOptions{})
		if errors.Is(err, context.DeadlineExceeded) {
			err = errors.New("timed out waiting for its networks")
		}
		if err != nil {
			return fmt.Errorf("init is done, but the cluster's encryption cannot be checked: %w\n"+
				"In a minute, run 'miniswarm network inspect ingress'. If that does not show the option "+
				"\"encrypted\", replace the network as docs/encryption.md describes", err)
		}
		pending := false
		for _, n := range all {
			switch {
			case n.Driver != "overlay":
			case len(n.Options) == 0: // the leader has yet to allocate the network
				pending = true
			case !cluster.AsksForEncryption(&swarm.Driver{Options: n.Options}):
				return fmt.Errorf("the network %q is not encrypted: the cluster already existed, "+
					"and --encrypt applies only to a new one\n"+
					"To replace the network with an encrypted one, see docs/encryption.md", n.Name)
			}
		}
		if !pending {
			return nil
		}
		time.Sleep(50 * time.Millisecond)
	}
}
