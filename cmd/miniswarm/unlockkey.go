package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/internal/api/advice"
)

func unlockKeyCommand(e *env) *cli.Command {
	return &cli.Command{
		Name: "unlock-key", Usage: "Show or replace the key that unlocks managers", Category: groupCluster,
		UsageText: "miniswarm unlock-key\nminiswarm unlock-key --rotate",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "quiet", Aliases: []string{"q"}, Usage: "Only print the key"},
			&cli.BoolFlag{
				Name:  "rotate",
				Usage: "Make a new key. Keep the old one: managers that are off now need it at their next start",
			},
		},
		Action: withClient(e, runUnlockKey),
	}
}

func runUnlockKey(e *env, c *cli.Context, cl *client.Client) error {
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
			fmt.Fprintln(e.stdout, "Successfully rotated manager unlock key.")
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
	fmt.Fprintln(e.stdout, key)
	return nil
}

func fetchUnlockKey(ctx context.Context, cl *client.Client) (string, error) {
	answer, err := cl.SwarmGetUnlockKey(ctx)
	if err != nil {
		return "", fmt.Errorf("cannot fetch the unlock key: %w", err)
	}
	if answer.UnlockKey == "" {
		return "", errors.New(
			"no unlock key is set, because autolock is off; to turn it on, run 'miniswarm update --autolock=true'",
		)
	}
	return answer.UnlockKey, nil
}

// printUnlockKey prints the key after a command has turned autolock on.
func printUnlockKey(ctx context.Context, e *env, cl *client.Client) error {
	key, err := fetchUnlockKey(ctx, cl)
	if err != nil {
		return advice.Add(err, "Get the key with 'miniswarm unlock-key' before a manager restarts.")
	}
	return explainUnlockKey(e, key)
}

// explainUnlockKey prints the key with Docker's explanation.
func explainUnlockKey(e *env, key string) error {
	fmt.Fprintf(e.stdout, "To unlock a manager after it restarts, run the `miniswarm unlock`\n"+
		"command and provide the following key:\n\n    %s\n\n"+
		"Remember to store this key in a password manager, since without it you\n"+
		"will not be able to restart the manager.\n", key)
	return nil
}
