package docker

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/agent/docker/internal/bridges"
	"github.com/miniswarm/miniswarm/agent/docker/internal/engineclient"
)

// Prepare makes the task's networks, pulls its image and creates its container. It continues with a container that
// exists already.
func (c *Controller) Prepare(ctx context.Context) error {
	if c.MayPrepare != nil {
		if err := c.MayPrepare(); err != nil {
			return err
		}
	}
	names, gateways := map[string]string{}, map[string]netip.Addr{} // by network id
	node := c.rt.Node()
	if err := c.checkVolumesAreFree(ctx, node); err != nil {
		return err
	}
	if err := c.checkNodeNetworks(ctx, node); err != nil {
		return err
	}
	for _, n := range networksOf(c.task.NetworksAttachments) {
		if bridges.IsLocal(n) {
			name, err := bridges.MakeLocal(ctx, c.rt.Networks, n)
			if err != nil {
				return err
			}
			names[n.ID] = name
			continue
		}
		var gateway netip.Prefix
		if node.FixedAddresses {
			var err error
			if gateway, err = c.rt.Attachment(ctx, n.ID); err != nil {
				return err
			}
		}
		name, err := c.rt.Networks.Make(ctx, Bridge(n, gateway))
		if err != nil {
			return err
		}
		names[n.ID], gateways[n.ID] = name, gateway.Addr()
	}
	if node.Names {
		node.Resolver = resolver(c.task.NetworksAttachments, gateways)
	}
	spec := c.task.Spec.ContainerSpec
	warning, err := c.rt.Images.ensure(ctx, c.task, c.rt.Offline)
	if err != nil {
		return err
	}
	c.setPullError(warning)
	if warning != nil {
		c.log.Warn("pull failed, using local image", "image", spec.Image, "err", warning,
			"todo", "if you need the registry's version, fix what made the pull fail, "+
				"then run 'miniswarm service update --force SERVICE' on a manager")
	}
	want, err := Translate(c.task, node, names)
	if err != nil {
		return err
	}
	c.askForIPv6(want, names)
	c.adaptDNS(want, node)
	if err := c.makeFiles(ctx); err != nil {
		return err
	}
	if err := c.checkOwnVolumes(ctx, want.Host.Mounts); err != nil {
		return err
	}
	if c.BeforeCreate != nil {
		if err := c.BeforeCreate(ctx, want); err != nil {
			return err
		}
	}
	if err := c.provideProjectMounts(ctx, want); err != nil {
		return err
	}
	c.forwardServiceNames(want, node, names)
	if err := c.createWithHosts(ctx, want, node); err != nil {
		return c.explainMissingFiles(err)
	}
	if err := c.provideLateSubpaths(ctx, want); err != nil {
		return err
	}
	if err := c.prepareHosts(ctx); err != nil {
		return err
	}
	if err := c.checkDomainPorts(ctx); err != nil {
		return err
	}
	return c.Readiness.awaitLeader(ctx)
}

// networksOf returns the networks that the engine needs for a task, without predefined ones.
func networksOf(attachments []swarm.NetworkAttachment) []swarm.Network {
	byID := map[string]swarm.Network{}
	for _, a := range attachments {
		if _, ok := bridges.Predefined(a.Network); !ok {
			byID[a.Network.ID] = a.Network
		}
	}
	var out []swarm.Network
	for _, id := range slices.Sorted(maps.Keys(byID)) {
		out = append(out, byID[id])
	}
	return out
}

func (c *Controller) create(ctx context.Context, want *Container) error {
	done, err := c.rt.slot(ctx)
	if err != nil {
		return err
	}
	defer done()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), engineclient.CallTimeout)
	defer cancel()
	id, err := c.rt.Engine.Create(ctx, want)
	if !cerrdefs.IsConflict(err) {
		c.createTimedOut = errors.Is(err, context.DeadlineExceeded)
		c.created(id)
		return err
	}
	// The name is in use. Normally an earlier attempt has created this task's container.
	have, inspectErr := c.rt.Engine.Inspect(ctx, want.Name)
	if c.createTimedOut && cerrdefs.IsNotFound(inspectErr) { // the engine reserves the name first
		return engineclient.WithText("the Docker Engine is still creating the container", context.DeadlineExceeded)
	}
	if inspectErr != nil || have.Config.Labels[LabelTaskID] != c.task.ID {
		return errors.Join(err, inspectErr)
	}
	if have.State.Status == container.StateCreated && !connected(have, want) {
		// An earlier attempt was interrupted before it had connected the last network.
		if err := c.rt.Engine.Remove(ctx, have.ID); err != nil {
			return err
		}
		id, err = c.rt.Engine.Create(ctx, want)
		c.created(id)
		return err
	}
	c.created(have.ID)
	return nil
}

func connected(have container.InspectResponse, want *Container) bool {
	for _, n := range want.Networks {
		if have.NetworkSettings == nil || have.NetworkSettings.Networks[n.Network] == nil {
			return false
		}
	}
	return true
}

func (c *Controller) created(id string) {
	if id == "" {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.status.ContainerID = id
}
