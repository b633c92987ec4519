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

// applyEncryptionFlags turns 'init --encrypt' and 'update --rotate-network-keys' into labels of the cluster.
func applyEncryptionFlags(c *cli.Context, spec *swarm.Spec) {
	set := func(flag, label, value string) {
		if !c.Bool(flag) {
			return
		}
		if spec.Labels == nil {
			spec.Labels = make(map[string]string)
		}
		spec.Labels[label] = value
	}
	set("encrypt", cluster.LabelEncrypt, "true")
	set("rotate-network-keys", cluster.LabelKeyRotation, time.Now().UTC().Format(time.RFC3339Nano))
}

// confirmEncryption returns an error if init was asked to encrypt and the cluster does not. The cluster may have
// existed before, and the daemon may be of a version that ignores the label.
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
			return fmt.Errorf("the cluster exists, but its encryption cannot be checked: %w\n"+
				"To check it, look for the option \"encrypted\" in 'miniswarm network inspect ingress'", err)
		}
		pending := false
		for _, n := range all {
			switch {
			case n.Driver != "overlay":
			case len(n.Options) == 0: // the leader has yet to allocate the network
				pending = true
			case !cluster.AsksForEncryption(&swarm.Driver{Options: n.Options}):
				return fmt.Errorf("the cluster runs, but its network %q is not encrypted: "+
					"either the cluster already existed, or its daemon is too old for --encrypt\n"+
					"If 'miniswarm version' shows an older daemon, upgrade and restart it. "+
					"Create new networks with --opt encrypted; for existing ones, see docs/encryption.md", n.Name)
			}
		}
		if !pending {
			return nil
		}
		time.Sleep(50 * time.Millisecond)
	}
}
