package deploy

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"path"
	"runtime"
	"slices"

	"github.com/docker/docker/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/base/pathname"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/image/imageref"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
	"github.com/miniswarm/miniswarm/internal/stack/takeover"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// This file connects a deployment to package takeover, which decides what to do if the project runs under Compose.

// findCompose asks for the project in the background, until ctx ends. await adds the response to the facts.
func (d *deployment) findCompose(ctx context.Context) (await func(context.Context) error) {
	q := api.ComposeQuery{
		Names: []string{d.name, d.stack.Project}, Dir: d.projectDir(), Data: d.takeoverFacts().AddedData(),
		TakeOver: d.TakeOver, Details: d.TakeOver, Copied: d.takeoverFacts().CopiedFiles(),
	}
	var found api.ComposeResponse
	var g errgroup.Group
	cl := d.env.Client()
	g.Go(func() (err error) {
		found, err = daemonclient.FindCompose(ctx, cl, d.name, q)
		return err
	})
	return func(ctx context.Context) error {
		switch err := g.Wait(); {
		case d.TakeOver && err != nil:
			return advice.FailedRead(err)
		case err != nil:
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
	return path.Clean(pathname.ForNode(runtime.GOOS, f.stack.Dir()))
}

func (f *facts) takeoverFacts() takeover.Facts {
	t := takeover.Facts{
		Requested: f.TakeOver, Stack: f.name, Dir: f.projectDir(), Waves: f.waves,
		Services: make(map[string]takeover.Service), ComposeResponse: f.underCompose, Nodes: f.composeSources,
		Force: f.Force, DryRun: f.DryRun, IsComplete: f.hasDigests,
	}
	t.Input.Files, t.Input.EnvFiles, t.Input.AreDefault = compose.InputOf(f.stack)
	for _, spec := range f.specs.Services {
		old, isDeployed := f.deployed[spec.Name]
		t.Services[f.key(spec.Name)] = takeover.Service{
			ServiceSpec: spec, Image: f.imageFacts(spec), IsDeployed: isDeployed,
			DeployedMounts: cmp.Or(old.Spec.TaskTemplate.ContainerSpec, &swarm.ContainerSpec{}).Mounts,
		}
	}
	for _, n := range f.specs.Networks {
		t.Networks = append(t.Networks, n.Name)
	}
	t.Subnets, t.ExternalNetworks = f.configuredSubnets(), f.externalNetworkNames()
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
	return len(t.Refusals) > 0 || slices.ContainsFunc(t.Removed, isIt)
}

// findUnavailableImages tells a registry that refuses from one that fails now, but may yet serve a node.
func (d *deployment) findUnavailableImages(ctx context.Context) {
	for _, spec := range d.specs.Services {
		image := spec.TaskTemplate.ContainerSpec.Image
		isUnresolved := d.needsLookup(spec) && d.digests[image] == ""
		if !d.TakeOver || !isUnresolved {
			continue
		}
		_, err := d.env.Client().DistributionInspect(ctx, image, d.login(image))
		if imageref.IsFinal(err) {
			d.unavailable = append(d.unavailable, image)
		}
	}
}

func (f *facts) imageFacts(spec swarm.ServiceSpec) takeover.Image {
	name := spec.TaskTemplate.ContainerSpec.Image
	return takeover.Image{
		Digest: f.digests[name], IsBuilt: isStoredImage(name) || slices.Contains(f.unbuilt, name),
		IsUnavailable: slices.Contains(f.unavailable, name),
		KeepsVersion:  f.pullPolicy(spec.Name) != compose.PullAlways || f.ResolveImage == "never",
	}
}

// planTakeoverImages gives services the versions that they keep, and the takeover's pulls their images.
func (p *planner) planTakeoverImages(steps []deployStep) {
	pulls := p.plan.takeover.Steps.Pulls
	for n, step := range steps {
		i := slices.IndexFunc(pulls, func(pull api.TakeOverPull) bool { return pull.Service == step.spec.Name })
		if i < 0 || step.releasesPorts {
			continue
		}
		c := *step.spec.TaskTemplate.ContainerSpec
		c.Image = cmp.Or(p.plan.takeover.Images[step.spec.Name], c.Image)
		steps[n].spec.TaskTemplate.ContainerSpec, pulls[i].Image = &c, c.Image
		if digest := p.digests[c.Image]; step.resolvesImage && digest != "" {
			pulls[i].Image = takeover.WithDigest(c.Image, digest) // pulling the tag would change what Compose returns to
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

// takeOver stops the project. It prints the way back first, because the command may be killed at any time.
func (d *deployment) takeOver(ctx context.Context, p plan) error {
	project, req := p.takeover.Project, p.takeover.Steps
	if project == nil {
		return d.undoRestore(ctx, p.takeover)
	}
	for i, pull := range req.Pulls {
		req.Pulls[i].Auth = d.login(pull.Image)
	}
	if d.DryRun {
		steps := "stop its containers"
		for _, n := range p.takeover.Removed {
			steps += ", remove network " + n.Name
		}
		fmt.Fprintf(d.env.Err(), "Would take over %s: %s\n", takeover.Title(*project), steps)
		return nil
	}
	fmt.Fprintf(d.env.Err(), "Taking over %s\n%s\n", takeover.Title(*project), takeover.WayBack(d.name, *project))
	d.release.takesOver, d.release.goBack = true, d.wayBack(p)
	if _, err := daemonclient.Do(ctx, d.env.Client(), http.MethodPost, api.TakeOver.URL(nil, d.name), req); err != nil {
		return fmt.Errorf("cannot take over: %w", err)
	}
	d.stopped = project
	return nil
}
