package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cluster"
)

// confirmEncryption returns an error if init was asked to encrypt and the cluster does not. The cluster may have
// existed before, and the daemon may be of a version that ignores the label.
func confirmEncryption(ctx context.Context, c *cli.Context, cl *client.Client, existed bool) error {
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
				return notEncrypted(n.Name, existed)
			}
		}
		if !pending {
			return nil
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// notEncrypted returns the error for a network that 'init --encrypt' has not encrypted.
func notEncrypted(name string, clusterExisted bool) error {
	if clusterExisted {
		return fmt.Errorf("the network %q is not encrypted: the cluster already existed, "+
			"and --encrypt applies only to a new one\n"+
			"To replace the network with an encrypted one, see docs/encryption.md", name)
	}
	return errors.New("the cluster was created without encryption: the running daemon is too old for --encrypt\n" +
		"To start over, run 'miniswarm leave --force', upgrade and restart the daemon, then repeat this command")
}
