package deploy

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/api/tasklist"
	"github.com/miniswarm/miniswarm/internal/client/converge"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
	"github.com/miniswarm/miniswarm/internal/stack/takeover"
)

// This file has the way back to Docker Compose, for "stack rm --wait" and for a takeover that has failed.

// FinishRemoval waits for a removed stack to end, and restores any project that it took over. It returns the anonymous
// volumes that Compose has got back, and lines for the user.
func FinishRemoval(ctx context.Context, cl client.APIClient, stack string) (returned, lines []string, err error) {
	if returned, err = returnVolumes(ctx, cl, stack, nil); err != nil {
		return nil, nil, err
	}
	restored, err := daemonclient.RestoreCompose(ctx, cl, stack, api.RestoreComposeRequest{})
	if err != nil {
		return returned, nil, fmt.Errorf("cannot finish the removal of stack %s: %w", stack, err)
	}
	for _, p := range restored {
		if lines = append(lines, p.Warnings...); p.Problem == "" {
			lines = append(lines, takeover.HowToStart(p.ComposeProject))
		} else { // no error, because few removals are meant to go back
			lines = append(lines, fmt.Sprintf("Warning: %s was not restored: %s. To go back to it, fix that and run "+
				"'miniswarm stack rm --wait %s' again.", takeover.Title(p.ComposeProject), p.Problem, stack))
		}
	}
	if len(restored) == 0 {
		found, _ := daemonclient.FindCompose(ctx, cl, stack, api.ComposeQuery{Names: []string{stack}}) // only for advice
		for _, p := range found.Projects {
			if len(p.Containers) > 0 && len(runningContainers(p)) == 0 {
				lines = append(lines, takeover.HowToRecreate(stack, p))
			}
		}
	}
	return returned, lines, nil
}

// returnVolumes first waits until the stack's tasks have ended, and its networks are gone, except for the kept ones.
func returnVolumes(ctx context.Context, cl client.APIClient, stack string, kept []network.Summary) ([]string, error) {
	isRemoved := func(n network.Summary) bool {
		return !slices.ContainsFunc(kept, func(k network.Summary) bool { return k.ID == n.ID })
	}
	err := converge.Poll(ctx, func() (bool, error) {
		tasks, err := tasklist.WithOneOffs(ctx, cl, "label", compose.LabelStack+"="+stack)
		if err != nil {
			return false, fmt.Errorf("cannot tell whether the tasks have stopped yet: %w", advice.FailedRead(err))
		}
		if slices.ContainsFunc(tasks, func(t swarm.Task) bool { return !tasklist.HasEnded(t.Status.State) }) {
			return false, nil
		}
		networks, err := cl.NetworkList(ctx, network.ListOptions{Filters: filterOf(stack)})
		if err != nil {
			return false, fmt.Errorf("cannot tell whether the networks of stack %s are gone yet: %w",
				stack, advice.FailedRead(err))
		}
		return !slices.ContainsFunc(networks, isRemoved), nil
	})
	if err != nil {
		return nil, err
	}
	returned, err := daemonclient.Read[[]string](ctx, cl, api.ReturnVolumes, nil, stack)
	if err != nil {
		return nil, fmt.Errorf("cannot finish the removal of stack %s: %w", stack, err)
	}
	return returned, nil
}

// undoRestore keeps a project that was restored, but never started, from starting beside the stack.
func (d *deployment) undoRestore(ctx context.Context, p takeover.Plan) error {
	if !p.UndoesRestore || d.DryRun {
		return nil
	}
	_, err := daemonclient.Do(ctx, d.env.Client(), http.MethodPost, api.UndoRestoreCompose.URL(nil, d.name), p.Steps)
	if err != nil {
		return fmt.Errorf("cannot keep Docker Compose's containers from starting beside the stack: %w", err)
	}
	return nil
}

// goBackTimeout ends the wait for tasks on a node that is lost.
const goBackTimeout = 10 * time.Minute

// wayBack returns the function that undoes the plan's takeover, and describes the result as an error. A stack that
// exists already has none: it is rolled back to a release.
func (d *deployment) wayBack(p plan) func(context.Context) error {
	if len(d.deployed) > 0 {
		return nil
	}
	return func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, goBackTimeout)
		defer cancel()
		project := *p.takeover.Project
		d.stopped = nil // the errors below say what to do
		fmt.Fprintln(d.env.Out(), "Going back to", takeover.Title(project))
		if err := d.goBack(ctx, p); err != nil {
			return advice.Add(fmt.Errorf("the takeover failed, and so did going back: %w", err),
				"%s", takeover.WayBack(d.name, project))
		}
		if len(runningContainers(project)) == 0 {
			return advice.Add(fmt.Errorf("the takeover failed; %s is stopped, as it was before", takeover.Title(project)),
				"%s", takeover.WayBack(d.name, project))
		}
		return advice.Add(fmt.Errorf("the takeover failed; %s is running again", takeover.Title(project)),
			"Fix the cause, and deploy again with --take-over.")
	}
}

func (d *deployment) goBack(ctx context.Context, p plan) error {
	cl, project := d.env.Client(), *p.takeover.Project
	if err := d.removeCreated(ctx, p); err != nil {
		return err
	}
	if _, err := returnVolumes(ctx, cl, d.name, d.networks); err != nil {
		return err
	}
	req := d.startRequest(project)
	restored, err := daemonclient.RestoreCompose(ctx, cl, d.name, req)
	if err != nil {
		return err
	}
	for _, r := range restored {
		if d.show(plan{warnings: r.Warnings}); r.Problem != "" {
			return errors.New(r.Problem)
		}
	}
	// A node without a result may have stopped nothing, or be unreachable.
	found, err := daemonclient.FindCompose(ctx, cl, d.name, api.ComposeQuery{Names: []string{project.Name}})
	if err != nil {
		return err
	}
	running := runningContainers(found.Projects...)
	for _, c := range project.Containers {
		if c.Running && !slices.Contains(running, c.ID) {
			return fmt.Errorf("container %s is not running", c.Name)
		}
	}
	return nil
}

// removeCreated removes the objects that the plan has added to the stack.
func (d *deployment) removeCreated(ctx context.Context, p plan) error {
	cl := d.env.Client()
	services, err := cl.ServiceList(ctx, swarm.ServiceListOptions{Filters: filterOf(d.name)})
	errs := []error{err}
	for _, s := range services {
		if slices.ContainsFunc(p.services, func(step deployStep) bool { return step.spec.Name == s.Spec.Name }) {
			errs = append(errs, cl.ServiceRemove(ctx, s.ID))
		}
	}
	networks, err := cl.NetworkList(ctx, network.ListOptions{Filters: filterOf(d.name)})
	for _, n := range networks {
		if slices.ContainsFunc(p.networks, func(planned network.CreateRequest) bool { return planned.Name == n.Name }) {
			errs = append(errs, cl.NetworkRemove(ctx, n.ID))
		}
	}
	removeNewContent(ctx, d, p.secrets, cl.SecretRemove)
	removeNewContent(ctx, d, p.configs, cl.ConfigRemove)
	return errors.Join(append(errs, err)...)
}

func removeNewContent[Spec any](
	ctx context.Context, d *deployment, steps []contentStep[Spec], remove func(context.Context, string) error,
) {
	for _, step := range steps {
		if id := d.objects[step.objectName].id; step.stored.id == "" && id != "" {
			_ = remove(ctx, id) // one that is left must not keep the site down
		}
	}
}

// startRequest starts the containers that were running, in the order of depends_on.
func (f *facts) startRequest(p api.ComposeProject) (req api.RestoreComposeRequest) {
	isAwaited := make(map[string]bool)
	for _, deps := range f.stack.Depends {
		for _, dep := range deps {
			isAwaited[dep.Service] = isAwaited[dep.Service] || dep.Condition == compose.Healthy
		}
	}
	for _, key := range slices.Concat(f.waves...) {
		for _, c := range p.Containers {
			if c.Service != key || !c.Running {
				continue
			}
			if req.Start = append(req.Start, c.ID); isAwaited[key] {
				req.AwaitHealthy = append(req.AwaitHealthy, c.ID)
			}
		}
	}
	return req
}

func runningContainers(projects ...api.ComposeProject) (ids []string) {
	for _, p := range projects {
		for _, c := range p.Containers {
			if c.Running {
				ids = append(ids, c.ID)
			}
		}
	}
	return ids
}
