package composehost

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/docker/docker/api/types/container"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/image/imageref"
	"github.com/miniswarm/miniswarm/internal/stack/takeover"
)

// healthTimeout limits the wait for a dependency. The next container then starts anyway, as it would at a boot.
const healthTimeout, healthPoll = time.Minute, 200 * time.Millisecond

// restoreAll lets "docker compose start" run the containers that a removed stack had replaced.
func (h Host) restoreAll(ctx context.Context, req takeover.RestoreRequest) (results []api.RestoredProject, _ error) {
	defer h.Records.lock(req.Stack)()
	for _, r := range h.Records.of(req.Stack) {
		found, err := h.find(ctx, api.ComposeQuery{Names: []string{r.Project}})
		if err != nil {
			return nil, err
		}
		if len(found) == 0 {
			_ = os.Remove(h.Records.file(r.Project)) // one that is left has no effect
			continue
		}
		p := api.RestoredProject{ComposeProject: found[0]}
		p.Containers = slices.DeleteFunc(p.Containers, func(c api.ComposeContainer) bool { return r.Containers[c.ID] == nil })
		if len(p.Containers) == 0 || h.hasGoneBack(ctx, r) {
			continue // the record stays for BeforeTask
		}
		if err := h.restore(ctx, r, &p, req); err != nil {
			p.Problem = err.Error()
		}
		results = append(results, p)
	}
	return results, nil
}

// restore performs the steps of the way back. Each may be repeated.
func (h Host) restore(ctx context.Context, r record, p *api.RestoredProject, req takeover.RestoreRequest) error {
	for _, c := range p.Containers {
		if len(req.MovedData(c)) > 0 {
			r.Containers[c.ID].HasMoved = true
		}
	}
	if err := cmp.Or(takeover.CheckRestore(p.ComposeProject, req.ReturnRequest), h.checkEnded(ctx, r.Stack)); err != nil {
		return errors.Join(err, h.Records.save(r))
	}
	states := make(map[string]container.State)
	for _, c := range p.Containers {
		have, err := h.Engine.Inspect(ctx, c.ID)
		if err != nil {
			return fmt.Errorf("inspect container %s: %w", c.Name, err)
		}
		r.Containers[c.ID].StartedAt, states[c.ID] = have.State.StartedAt, *have.State
	}
	r.RestoreBegun = true
	if err := h.Records.save(r); err != nil {
		return err
	}
	// The engine could give a fixed subnet to another of the networks.
	fixedFirst := func(a, b string) int { return len(r.Networks[b].IPAM.Config) - len(r.Networks[a].IPAM.Config) }
	for _, name := range slices.SortedFunc(maps.Keys(r.Networks), fixedFirst) {
		if err := h.restoreNetwork(ctx, r, p.ComposeProject, name); err != nil {
			return fmt.Errorf("restore network %s: %w", name, err)
		}
	}
	for i, c := range p.Containers {
		was := r.Containers[c.ID]
		policy := was.Policy
		if !c.Running && !slices.Contains(req.Start, c.ID) {
			policy = takeover.DormantPolicy(was.Policy, states[c.ID])
		}
		if err := h.Engine.SetRestartPolicy(ctx, c.ID, policy); err != nil {
			return fmt.Errorf("restore the restart policy of container %s: %w", c.Name, err)
		}
		p.Containers[i].StartsAtBoot, p.Warnings = policy.IsAlways(), append(p.Warnings, was.imageWarnings(c)...)
		if policy.IsNone() && !was.Policy.IsNone() {
			p.Warnings = append(p.Warnings, takeover.HowToRestorePolicy(c, was.Policy))
		}
	}
	r.RestoreEnded = true
	if err := h.Records.save(r); err != nil {
		return err
	}
	return h.start(ctx, r, req.RestoreComposeRequest)
}

// checkEnded asks the engine, because the leader gives up on the tasks of a node that was down.
func (h Host) checkEnded(ctx context.Context, stack string) error {
	all, err := h.Engine.List(ctx, cluster.LabelStack, stack)
	for _, c := range all {
		if c.State == container.StateRunning || c.State == container.StatePaused {
			return fmt.Errorf("container %.12s of the stack is still running", c.ID)
		}
	}
	return err
}

func (h Host) restoreNetwork(ctx context.Context, r record, p api.ComposeProject, name string) (err error) {
	var id string
	if i := slices.IndexFunc(p.Networks, func(n api.ComposeNetwork) bool { return n.Name == name }); i >= 0 {
		id = p.Networks[i].ID
	}
	for _, c := range p.Containers {
		endpoint, wasAttached := r.Containers[c.ID].Endpoints[name]
		if !wasAttached || c.Running {
			continue
		}
		if id == "" {
			if id, err = h.Engine.CreateNetwork(ctx, name, r.Networks[name]); err != nil {
				return err
			}
		}
		endpoint.NetworkID = id // as before the takeover; the engine would set it only at the start
		if err := h.Engine.Reconnect(ctx, name, c.ID, endpoint); err != nil {
			return fmt.Errorf("connect container %s: %w", c.Name, err)
		}
	}
	return nil
}

// imageWarnings warns if the container's image may be too old for its data.
func (was *recordedContainer) imageWarnings(c api.ComposeContainer) []string {
	mayBeConverted := was.OtherImage != "" || was.HasMoved
	if !mayBeConverted || !takeover.WritesData(c) {
		return nil
	}
	how := fmt.Sprintf("with another image (%s)", was.OtherImage)
	if was.OtherImage == "" {
		how = "on another node, perhaps with another image"
	} else if imageref.Short(was.OtherImage) == imageref.Short(c.Image) {
		how = "with another version of the image"
	}
	warning := fmt.Sprintf("Warning: the stack ran %s %s than container %s has (%s). If that has converted the data, "+
		"give Compose the same version, with 'up -d --pull always --build'.", c.Service, how, c.Name, c.Image)
	return []string{warning}
}

// start continues after an error, so that as much of the project runs as possible.
func (h Host) start(ctx context.Context, r record, req api.RestoreComposeRequest) (errs error) {
	for _, id := range req.Start {
		if r.Containers[id] == nil {
			continue
		}
		if err := h.Engine.Start(ctx, id); err != nil {
			errs = errors.Join(errs, fmt.Errorf("start %s: %w", r.Containers[id].Service, err))
		} else if slices.Contains(req.AwaitHealthy, id) {
			h.awaitHealthCheck(ctx, id)
		}
	}
	return errs
}

func (h Host) awaitHealthCheck(ctx context.Context, id string) {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	for retry.Sleep(ctx, healthPoll) {
		have, err := h.Engine.Inspect(ctx, id)
		if err != nil || have.State.Health == nil || have.State.Health.Status != container.Starting {
			return
		}
	}
}
