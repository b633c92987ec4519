package deploy

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path"
	"runtime"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/api/daemonclient"
	"github.com/miniswarm/miniswarm/internal/base/localpath"
	"github.com/miniswarm/miniswarm/internal/image/imagebuild"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
	"github.com/miniswarm/miniswarm/internal/stack/takeover"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// This file connects a deployment to package takeover, which decides what to do if the project runs under Compose.

// findCompose asks for the project in the background, until ctx ends. await adds the response to the facts.
func (d *deployment) findCompose(ctx context.Context) (await func(context.Context) error) {
	q := api.ComposeQuery{Names: []string{d.name, d.stack.Project}, Dir: d.projectDir(), TakeOver: d.TakeOver}
	var found api.ComposeResponse
	var g errgroup.Group
	cl := d.env.Client()
	g.Go(func() (err error) {
		found, err = daemonclient.FindCompose(ctx, cl, d.name, q)
		return err
	})
	return func(ctx context.Context) error {
		switch err := g.Wait(); {
		case d.TakeOver && hasStatus(err, http.StatusNotFound):
			return errors.New("--take-over needs miniswarm 0.8 or later on all nodes; upgrade them")
		case d.TakeOver && err != nil:
			return advice.FailedRead(err)
		case err != nil && !daemonclient.LacksRoute(err):
			return fmt.Errorf("cannot check whether the project runs under Docker Compose: %w", advice.FailedRead(err))
		}
		if d.underCompose = found; !d.takeoverFacts().NeedsNodes() {
			return nil
		}
		sources, err := daemonclient.BindSources(ctx, cl, d.takeoverFacts().Question())
		if err != nil {
			return fmt.Errorf("cannot ask the nodes for the project's data: %w", advice.FailedRead(err))
		}
		d.composeSources = sources.Nodes
		return nil
	}
}

// projectDir returns the project's directory, written as on a node.
func (f *facts) projectDir() string {
	return path.Clean(localpath.ForNode(runtime.GOOS, f.stack.Dir()))
}

func (f *facts) takeoverFacts() takeover.Facts {
	t := takeover.Facts{
		Requested: f.TakeOver, Stack: f.name, Dir: f.projectDir(), Waves: f.waves,
		Services: make(map[string]takeover.Service), ComposeResponse: f.underCompose, Nodes: f.composeSources,
	}
	for _, spec := range f.specs.Services {
		_, isDeployed := f.deployed[spec.Name]
		t.Services[f.key(spec.Name)] = takeover.Service{ServiceSpec: spec, IsDeployed: isDeployed}
	}
	for _, n := range f.specs.Networks {
		t.Networks = append(t.Networks, n.Name)
	}
	return t
}

func (p *planner) planTakeover() {
	p.plan.takeover = takeover.Decide(p.takeoverFacts())
	p.plan.refusals = append(p.plan.refusals, p.plan.takeover.Refusals...)
	p.plan.warnings = append(p.plan.warnings, p.plan.takeover.Warnings...)
}

// isLeftToTakeover reports whether the takeover removes a network of the manager's engine, or has a better refusal.
func (p *planner) isLeftToTakeover(networkID string) bool {
	t, isIt := p.plan.takeover, func(n api.ComposeNetwork) bool { return n.ID == networkID }
	return len(t.Refusals) > 0 || t.Project != nil && slices.ContainsFunc(t.Project.Networks, isIt)
}

// composeDigests returns the digests of the image that a new service has under Compose, if its name is the same.
func (p *planner) composeDigests(step deployStep) (digests []string, isRunning bool) {
	image := step.spec.TaskTemplate.ContainerSpec.Image
	if step.old.ID != "" || strings.Contains(image, "@") {
		return nil, false
	}
	for _, c := range p.plan.takeover.Project.Containers {
		isPredecessor := c.Service == p.key(step.spec.Name) && c.Image == image && !c.OneOff
		for _, ref := range c.Digests {
			if _, digest, _ := strings.Cut(ref, "@"); isPredecessor && repository(ref) == repository(image) {
				digests, isRunning = append(digests, digest), isRunning || c.Running
			}
		}
	}
	return digests, isRunning
}

// planTakeoverImages keeps the image versions that Compose runs, and refuses a tag that would move. A newer database
// may convert its files, and then there is no way back.
func (p *planner) planTakeoverImages(steps []deployStep) {
	pulls := p.plan.takeover.Steps.Pulls
	for n, step := range steps {
		i := slices.IndexFunc(pulls, func(pull api.TakeOverPull) bool { return pull.Service == step.spec.Name })
		if i < 0 || step.releasesPorts {
			continue
		}
		c := *step.spec.TaskTemplate.ContainerSpec
		had, isRunning := p.composeDigests(step)
		digest := p.digests[c.Image]
		switch {
		case isRunning && p.pullPolicy(step.spec.Name) != compose.PullAlways:
			c.Image = withDigest(c.Image, had[0])
			steps[n].spec.TaskTemplate.ContainerSpec, pulls[i].Image = &c, c.Image
		case !step.resolvesImage || digest == "": // perhaps only the node has the image
			pulls[i].Image = c.Image
		case len(had) == 0 || slices.Contains(had, digest): // pulling the tag would change what Compose returns to
			pulls[i].Image = withDigest(c.Image, digest)
		case isRunning:
			p.refuse(fmt.Errorf("cannot take over: %s would get another version of %s than it has under Compose; add "+
				"'pull_policy: missing' to keep it, or first run 'docker compose up -d --pull always'",
				step.spec.Name, c.Image))
		default: // an earlier stack may have run the newer version on this data
			p.refuse(fmt.Errorf("cannot take over: the tag of %s has moved since Compose ran it; give %s the version "+
				"that last used its data:\n    image: %s  # Compose's\n    image: %s  # the newest",
				c.Image, step.spec.Name, withDigest(c.Image, had[0]), withDigest(c.Image, digest)))
		}
	}
}

// planTakeoverHostnames gives new services the host names that they had under Compose.
func (p *planner) planTakeoverHostnames(steps []deployStep) {
	facts := p.takeoverFacts()
	for i, step := range steps {
		name := facts.Hostname(p.key(step.spec.Name), p.plan.takeover)
		steps[i].spec.Labels = replicadata.WithHostname(step.spec.Labels, name)
	}
}

func withDigest(image, digest string) string {
	tagged, err := imagebuild.Tagged(image)
	if err != nil { // it has a digest
		return image
	}
	return tagged + "@" + digest
}

// takeOver stops the project. It prints the way back first, because the command may be killed at any time.
func (d *deployment) takeOver(ctx context.Context, p plan) error {
	project, req := p.takeover.Project, p.takeover.Steps
	if project == nil {
		return nil
	}
	for i, pull := range req.Pulls {
		req.Pulls[i].Auth = d.login(pull.Image)
	}
	if d.DryRun {
		fmt.Fprintf(d.env.Err(), "Would take over %s: stop its containers and remove its networks\n",
			takeover.Title(*project))
		return nil
	}
	fmt.Fprintf(d.env.Err(), "Taking over %s\n%s\n", takeover.Title(*project), takeover.WayBack(d.name, *project))
	d.release.takesOver = true
	if _, err := daemonclient.Do(ctx, d.env.Client(), http.MethodPost, api.TakeOver.URL(nil, d.name), req); err != nil {
		return fmt.Errorf("cannot take over: %w", err)
	}
	d.stopped = project
	return nil
}
