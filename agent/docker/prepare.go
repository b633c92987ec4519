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
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

// Prepare makes the task's networks, pulls its image and creates its container. It continues with a container that
// exists already.
func (c *Controller) Prepare(ctx context.Context) error {
	l := &launch{Controller: c}
	return runHooks(ctx, l.prepareHooks())
}

func (l *launch) mayPrepare(context.Context) error {
	if l.MayPrepare == nil {
		return nil
	}
	return l.MayPrepare()
}

func (l *launch) readNode(context.Context) error {
	l.node = l.rt.Node()
	return nil
}

func (l *launch) makeNetworks(ctx context.Context) (err error) {
	l.networks = map[string]string{}
	gateways := map[string]netip.Addr{} // by network id
	for _, n := range networksOf(l.task.NetworksAttachments) {
		if bridges.IsLocal(n) {
			if l.networks[n.ID], err = bridges.MakeLocal(ctx, l.rt.Networks, n); err != nil {
				return err
			}
			continue
		}
		var gateway netip.Prefix
		if l.node.FixedAddresses {
			if gateway, err = l.rt.Attachment(ctx, n.ID); err != nil {
				return err
			}
		}
		if l.networks[n.ID], err = l.rt.Networks.Make(ctx, bridges.Bridge(n, gateway)); err != nil {
			return err
		}
		gateways[n.ID] = gateway.Addr()
	}
	if l.node.Names {
		l.node.Resolver = resolver(l.task.NetworksAttachments, gateways)
	}
	return nil
}

func (l *launch) pullImage(ctx context.Context) error {
	warning, err := l.rt.Images.ensure(ctx, l.task, l.rt.Offline)
	if err != nil {
		return err
	}
	l.setPullError(warning)
	if warning != nil {
		l.log.Warn("pull failed, using local image", "image", l.task.Spec.ContainerSpec.Image, "err", warning,
			"todo", "if you need the registry's version, fix what made the pull fail, "+
				"then run 'miniswarm service update --force SERVICE' on a manager")
	}
	return nil
}

func (l *launch) translate(context.Context) (err error) {
	if l.want, err = Translate(l.task, l.node, l.networks); err != nil {
		return err
	}
	l.askForIPv6(l.want, l.networks)
	l.adaptDNS(l.want, l.node)
	return nil
}

func (l *launch) beforeCreate(ctx context.Context) error {
	if l.BeforeCreate == nil {
		return nil
	}
	return l.BeforeCreate(ctx, l.want)
}

func (l *launch) createContainer(ctx context.Context) error {
	return l.explainMissingFiles(l.createWithHosts(ctx, l.withoutNewExternalVolumes(), l.node))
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

func (c *Controller) create(ctx context.Context, want *engineclient.Container) error {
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
	if inspectErr != nil || have.Config.Labels[engineclient.LabelTaskID] != c.task.ID {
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

func connected(have container.InspectResponse, want *engineclient.Container) bool {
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
