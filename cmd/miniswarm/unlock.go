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
)

func unlockCommand(e *env) *cli.Command {
	return &cli.Command{
		Name: "unlock", Usage: "Unlock the manager on this machine after a restart", Category: groupCluster,
		Description: `Asks for the unlock key, which was printed when autolock was turned on or the
key was rotated. 'miniswarm unlock-key' on an unlocked manager shows it too.`,
		UsageText: "miniswarm unlock\nminiswarm unlock < key-file",
		Action:    withClient(e, runUnlock),
	}
}

func runUnlock(e *env, c *cli.Context, cl *client.Client) error {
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
func readUnlockKey(ctx context.Context, e *env) (string, error) {
	if f, ok := e.stdin.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		return readPassword(ctx, e, f, "Enter unlock key: ")
	}
	key, err := bufio.NewReader(e.stdin).ReadString('\n')
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return strings.TrimSpace(key), err
}
