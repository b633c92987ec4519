package deploy

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/miniswarm/miniswarm/internal/api/timeout"
	"github.com/miniswarm/miniswarm/internal/client/converge"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
)

// This file creates or updates the services of a deployment. Each step writes one service (order.go). A
// converge.Rollout tracks the written services until they are ready, and shows their progress.

// writeAll writes the services in their order, and waits for nothing.
func (d *deployment) writeAll(ctx context.Context, steps []deployStep) error {
	for _, step := range steps {
		written, err := d.writeService(ctx, step)
		if err != nil {
			return advisePartialDeploy(err, d.DryRun)
		}
		fmt.Fprintln(d.env.Out(), written.Headline)
	}
	return nil
}

// rollOut writes each service as soon as what it depends on is ready, and waits until all run.
func (d *deployment) rollOut(ctx context.Context, steps []deployStep) error {
	w := d.release.waiter(ctx)
	w.IsNewNote = d.release.notes.isNewResult
	rollout := w.Rollout(d.Quiet, daemonclient.ParallelRequests(d.env.Host()))
	defer rollout.Close()
	awaited := make(map[string][]compose.Dependency) // by the name of the service that others wait for
	for _, step := range steps {
		for _, dep := range step.after {
			name := compose.ServiceName(d.name, dep.Service)
			awaited[name] = append(awaited[name], dep)
		}
	}
	isMet := func(dep compose.Dependency) bool {
		return rollout.Met(compose.ServiceName(d.name, dep.Service), dep.Condition)
	}
	for steps = slices.Clone(steps); len(steps) > 0; {
		i := nextStep(steps, isMet)
		if i < 0 {
			name, err := rollout.Until(ctx, func() bool { return nextStep(steps, isMet) >= 0 })
			switch {
			case err == nil:
			case d.release.rollsBack, errors.Is(err, converge.ErrUnknown): // the release says what follows
				return err
			default:
				return adviseNotDeployed(ctx, err, name)
			}
			continue
		}
		written, err := d.writeService(ctx, steps[i])
		if err != nil {
			return advisePartialDeploy(err, false)
		}
		if steps[i].releasesPorts {
			fmt.Fprintln(d.env.Out(), written.Headline)
		} else {
			written.Awaited = awaited[written.Name]
			written.InitStepAdvice = compose.InitStepAdvice(d.stack, d.key(written.Name))
			rollout.Add(written)
		}
		steps = slices.Delete(steps, i, i+1)
	}
	d.release.allWritten(ctx)
	if err := rollout.Wait(ctx); err != nil {
		return err
	}
	return d.release.awaitOutcome(ctx, rollout)
}

// adviseNotDeployed says what has become of the stack after the wait for a condition of depends_on has failed.
func adviseNotDeployed(ctx context.Context, err error, name string) error {
	step := "once " + serviceToRepair(name, err) + " works, deploy again"
	if errors.Is(err, converge.ErrRemoved) {
		step = "to recreate " + name + ", deploy again"
	}
	return timeout.Advise(ctx, err,
		"The services that depend on %s, and any others still to come, were not deployed.\n"+
			"Earlier changes are kept; %s.", name, step)
}
