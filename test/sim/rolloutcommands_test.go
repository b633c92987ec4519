package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/client/converge"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/client/deploy"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
)

// commands runs the commands of TestRollouts on the only manager.
type commands struct {
	ctx context.Context
	w   *world
}

// run returns errNoResult if anything but the rollout has failed, so that this cannot pass for a broken release.
func (c *commands) run(run command) error {
	conn := &connection{h: c.w.hosts[0]}
	err := c.w.execute(c.ctx, conn, run)
	if refusal := conn.refusal.Load(); refusal != nil {
		return fmt.Errorf("%w: %s", errNoResult, *refusal)
	}
	if _, notBegun := errors.AsType[deploy.NotBegun](err); notBegun || errors.Is(err, converge.ErrUnknown) {
		return fmt.Errorf("%w: %w", errNoResult, err)
	}
	return err
}

// service returns the service with that full name, or nil.
func (c *commands) service(name string) *cluster.Service {
	return c.w.leaderSnapshot().ServiceNamed(name)
}

func (c *commands) poll(done func() (bool, error)) error {
	for began := time.Now(); time.Since(began) < commandLimit; {
		time.Sleep(pollLatency)
		if ok, err := done(); ok || err != nil {
			return err
		}
	}
	return fmt.Errorf("%w after %s", errNoResult, commandLimit)
}

// newestResult is the newest outcome in "stack history".
func (c *commands) newestResult() (decided bool, _ error) {
	var stack api.Stack
	err := c.run(func(ctx context.Context, env *commandEnv) (err error) {
		stack, err = daemonclient.Read[api.Stack](ctx, env.client, api.StackHistory, nil, stackName)
		return err
	})
	if err != nil {
		return false, fmt.Errorf("%w: %w", errNoResult, err)
	}
	newest := slices.MaxFunc(stack.Releases, func(a, b api.Release) int { return a.Number - b.Number })
	switch newest.State {
	case cluster.ReleaseRollingOut, cluster.ReleaseSucceeded:
		return newest.State == cluster.ReleaseSucceeded, nil
	case cluster.ReleaseFailed:
		return true, errors.New(newest.Reason)
	}
	return false, fmt.Errorf("%w: the release is %s", errNoResult, newest.State)
}

// deploy is "stack deploy". With detach, it returns the first outcome that the history shows.
func (c *commands) deploy(file string, detach bool) error {
	err := c.run(deployCommand(file, deploy.Options{Detach: detach}))
	switch {
	case !detach:
		return err
	case err != nil:
		return fmt.Errorf("%w: %w", errNoResult, err)
	}
	return c.poll(c.newestResult)
}

func (c *commands) rollBackStack(to int) error { return c.run(rollbackCommand(to)) }

// specIn returns the spec that a file has for a deployed service, with the labels that the deployment has added.
func (c *commands) specIn(file, name string) (spec swarm.ServiceSpec, _ error) {
	stack, err := c.w.loader(file)(compose.Options{})
	if err != nil {
		return spec, fmt.Errorf("%w: %w", errNoResult, err)
	}
	specs, err := stack.Specs(stackName)
	if err != nil {
		return spec, fmt.Errorf("%w: %w", errNoResult, err)
	}
	spec = specs.Services[slices.IndexFunc(specs.Services, func(s swarm.ServiceSpec) bool { return s.Name == name })]
	labels := maps.Clone(c.service(name).Spec.Labels)
	maps.Copy(labels, spec.Labels)
	spec.Labels = labels
	return spec, nil
}

// update is "service update", with the flags that make a service match the file.
func (c *commands) update(file, name string) error {
	spec, err := c.specIn(file, name)
	if err != nil {
		return err
	}
	return c.change(spec)
}

// updateThenScale is "service update" without a change of the replicas, followed by "service scale".
func (c *commands) updateThenScale(file, name string) error {
	spec, err := c.specIn(file, name)
	if err != nil {
		return err
	}
	unscaled := spec
	unscaled.Mode = c.service(name).Spec.Mode
	forced := unscaled // a further update must not hide the first
	forced.TaskTemplate.ForceUpdate++
	if err := errors.Join(c.change(forced), c.change(unscaled)); err != nil {
		return fmt.Errorf("%w: %w", errNoResult, err)
	}
	return c.change(spec)
}

func (c *commands) scaleToZero(name string) error {
	spec := c.service(name).Spec
	spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(0))}
	return c.change(spec)
}

func (c *commands) change(spec swarm.ServiceSpec) error {
	return c.writeAndWait(spec, swarm.ServiceUpdateOptions{})
}

func (c *commands) rollBackService(name string) error {
	return c.writeAndWait(c.service(name).Spec, swarm.ServiceUpdateOptions{Rollback: "previous"})
}

// writeAndWait updates a service as Docker's commands do, and waits for it.
func (c *commands) writeAndWait(spec swarm.ServiceSpec, opts swarm.ServiceUpdateOptions) error {
	if container := spec.TaskTemplate.ContainerSpec; container != nil { // the client writes to it, and it may be stored
		spec.TaskTemplate.ContainerSpec = new(*container)
	}
	return c.run(func(ctx context.Context, env *commandEnv) error {
		for {
			old := c.service(spec.Name)
			_, err := env.client.ServiceUpdate(ctx, old.ID, old.Version, spec, opts)
			if err == nil {
				waiter := env.Waiter()
				waiter.Changes = converge.Changes{Written: []string{old.ID}, Rollback: opts.Rollback != ""}
				return waiter.Service(ctx, old.ID, true)
			}
			if !advice.OutOfSequence(err) {
				return fmt.Errorf("%w: %w", errNoResult, err)
			}
		}
	})
}

func updateState(svc *cluster.Service) swarm.UpdateState {
	if svc == nil || svc.UpdateStatus == nil {
		return ""
	}
	return svc.UpdateStatus.State
}

func isRolledBack(svc *cluster.Service) bool {
	return updateState(svc) == swarm.UpdateStateRollbackStarted || updateState(svc) == swarm.UpdateStateRollbackCompleted
}
