package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"github.com/urfave/cli/v2"
	"golang.org/x/term"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
	"github.com/miniswarm/miniswarm/internal/api/advice"
)

// This file has the commands for autolock: "unlock" unlocks a manager after a restart, and "unlock-key" shows or
// rotates the unlock key.

func unlockCommand(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name: "unlock", Usage: "Unlock the manager on this machine after a restart", Category: cmdenv.GroupCluster,
		Description: `Prompts for the unlock key, which was printed when autolock was turned on or the
key was rotated. 'miniswarm unlock-key' on an unlocked manager shows it too.`,
		UsageText: "miniswarm unlock\nminiswarm unlock < key-file",
		Action:    cmdenv.WithClient(e, runUnlock),
	}
}

func runUnlock(e *cmdenv.Env, c *cli.Context, cl *client.Client) error {
	info, err := cl.Info(c.Context)
	if err != nil {
		return err
	}
	switch state := info.Swarm.LocalNodeState; {
	case state == swarm.LocalNodeStateLocked:
	case state == swarm.LocalNodeStateInactive:
		return errors.New("nothing to unlock: this machine is not part of a cluster")
	case state == swarm.LocalNodeStateActive && !info.Swarm.ControlAvailable:
		return errors.New("nothing to unlock: this node is a worker, and only managers are locked")
	case state == swarm.LocalNodeStateActive:
		return errors.New("nothing to unlock: the manager on this machine is not locked")
	case state == swarm.LocalNodeStatePending:
		return errors.New("nothing to unlock yet: this node is still starting or joining; " +
			"try again if 'miniswarm info' later shows it as locked")
	default:
		return fmt.Errorf("nothing to unlock: this node is in the state %q; 'miniswarm info' shows more", state)
	}
	key, err := readUnlockKey(c.Context, e)
	if err != nil {
		return fmt.Errorf("cannot read the unlock key: %w", err)
	}
	return cl.SwarmUnlock(c.Context, swarm.UnlockRequest{UnlockKey: key})
}

// readUnlockKey asks for the key on a terminal, or reads the first line of standard input.
func readUnlockKey(ctx context.Context, e *cmdenv.Env) (string, error) {
	if f, ok := e.Stdin.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		return cmdenv.ReadPassword(ctx, e, f, "Enter unlock key: ")
	}
	key, err := bufio.NewReader(e.Stdin).ReadString('\n')
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return strings.TrimSpace(key), err
}

func unlockKeyCommand(e *cmdenv.Env) *cli.Command {
	return &cli.Command{
		Name: "unlock-key", Usage: "Display or rotate the manager unlock key", Category: cmdenv.GroupCluster,
		UsageText: "miniswarm unlock-key\nminiswarm unlock-key --rotate",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "quiet", Aliases: []string{"q"}, Usage: "Only print the key"},
			&cli.BoolFlag{
				Name:  "rotate",
				Usage: "Rotate the unlock key. Keep the old one: managers that are offline need it at their next start",
			},
		},
		Action: cmdenv.WithClient(e, runUnlockKey),
	}
}

func runUnlockKey(e *cmdenv.Env, c *cli.Context, cl *client.Client) error {
	if c.Bool("rotate") {
		sw, err := cl.SwarmInspect(c.Context)
		if err != nil {
			return err
		}
		if !sw.Spec.EncryptionConfig.AutoLockManagers {
			return errors.New(
				"cannot rotate because autolock is not turned on; run 'miniswarm update --autolock=true'",
			)
		}
		flags := swarm.UpdateFlags{RotateManagerUnlockKey: true}
		if err := cl.SwarmUpdate(c.Context, sw.Version, sw.Spec, flags); err != nil {
			return err
		}
		if !c.Bool("quiet") {
			fmt.Fprintln(e.Stdout, "Successfully rotated manager unlock key.")
		}
	}
	key, err := fetchUnlockKey(c.Context, cl)
	switch {
	case err != nil && c.Bool("rotate"):
		return advice.Add(err, "The key was rotated. To see the new key, repeat the command without --rotate.")
	case err != nil:
		return err
	case !c.Bool("quiet"):
		return explainUnlockKey(e, key)
	}
	fmt.Fprintln(e.Stdout, key)
	return nil
}

func fetchUnlockKey(ctx context.Context, cl *client.Client) (string, error) {
	response, err := cl.SwarmGetUnlockKey(ctx)
	if err != nil {
		return "", fmt.Errorf("cannot fetch the unlock key: %w", err)
	}
	if response.UnlockKey == "" {
		return "", errors.New(
			"no unlock key is set, because autolock is off; to turn it on, run 'miniswarm update --autolock=true'",
		)
	}
	return response.UnlockKey, nil
}

// printUnlockKey prints the key after a command has turned autolock on.
func printUnlockKey(ctx context.Context, e *cmdenv.Env, cl *client.Client) error {
	key, err := fetchUnlockKey(ctx, cl)
	if err != nil {
		return advice.Add(err, "Get the key with 'miniswarm unlock-key' before a manager restarts.")
	}
	return explainUnlockKey(e, key)
}

// explainUnlockKey prints the key with Docker's explanation.
func explainUnlockKey(e *cmdenv.Env, key string) error {
	fmt.Fprintf(e.Stdout, "To unlock a manager after it restarts, run the `miniswarm unlock`\n"+
		"command and provide the following key:\n\n    %s\n\n"+
		"Remember to store this key in a password manager, since without it you\n"+
		"will not be able to restart the manager.\n", key)
	return nil
}
