// Package deploy deploys a stack from its Compose files, and rolls it back. It runs in the client.
//
// A deployment has three parts:
//
//  1. gather.go collects the facts. Uploads and builds belong here, because the specs need their digests.
//  2. plan.go computes the plan from the facts, in a pure function: refusals, notes and changes.
//  3. apply.go makes the changes in the order of depends_on, as a release (release.go), and waits for the services.
//
// The other files each have one subject. Their methods of facts and planner are pure; those of deployment do I/O.
package deploy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/api/timeout"
	"github.com/miniswarm/miniswarm/internal/client/converge"
	"github.com/miniswarm/miniswarm/internal/client/imagebuild"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
	"github.com/miniswarm/miniswarm/internal/stack/takeover"
)

// Env is the environment of a deployment. In a dry run, its client collects changes instead of making them.
type Env interface {
	imagebuild.Env
	// RegistryLogin returns the user's encoded credentials for an image's registry.
	RegistryLogin(image string) (string, error)
	// PrintPlan prints what the collected changes would do, and returns the table of the services.
	PrintPlan(ctx context.Context, release *api.BeginRequest, unbuilt ...string) ([]api.ServiceRow, error)
	// Rehearse calls run as a dry run that prints nothing.
	Rehearse(run func() error) error
	// ResolveImages looks up images in their registries, each with its credentials. The client caches the responses.
	ResolveImages(ctx context.Context, logins map[string]string) (digests map[string]string)
	// Waiter waits for the services that the client has written so far.
	Waiter() converge.Waiter
	// SetContent gives a secret or config new content, or adds that to the dry run.
	SetContent(ctx context.Context, kind, name string, req api.ContentRequest) (api.ContentResponse, error)
	// Describe words an error that is printed instead of returned.
	Describe(error) string
}

// Options are the flags of "stack deploy".
type Options struct {
	// ResolveImage is "always", "changed" or "never". OverridesPullPolicy is set if the user has chosen it.
	ResolveImage        string
	OverridesPullPolicy bool

	Build, Force, Prune, SendAuth, SendFiles, TakeOver bool
	Detach, DryRun, Quiet, RollbackOnFailure           bool

	Canary CanarySize
	// Timeout limits the rollback after a failure. The context limits the deployment.
	Timeout timeout.Limit
}

// Loader reads the Compose files with these options, to which it adds the files and the stack's name.
type Loader func(compose.Options) (*compose.Stack, error)

// Run deploys a stack.
func Run(ctx context.Context, env Env, opts Options, load Loader) error {
	d := &deployment{
		env: env, facts: facts{Options: opts, objects: make(map[objectName]storedObject)},
		release: release{began: time.Now(), rollsBack: opts.RollbackOnFailure, limit: opts.Timeout},
	}
	if err := d.load(ctx, load); err != nil {
		return err
	}
	return d.run(ctx)
}

// deployment is one run of "stack deploy".
type deployment struct {
	env Env
	facts
	// release records the deployment in the stack's history.
	release release
	// pushed has the images that were built and sent to the cluster.
	pushed []string
	// reused has the services that got an existing image, and that --build would build.
	reused []string
	// stopped is the Compose project that was taken over.
	stopped *api.ComposeProject
	// warned has the warnings that were printed.
	warned []string
}

func (d *deployment) run(ctx context.Context) error {
	ctx, err := d.Canary.Announce(ctx, d.env.Client())
	if err != nil {
		return NotBegun{err}
	}
	if err := d.gather(ctx); err != nil {
		return NotBegun{err}
	}
	if d.DryRun {
		return d.planAndApply(ctx)
	}
	err = d.release.record(ctx, d, func(ctx context.Context) error {
		return adviseBuild(d.planAndApply(ctx), d.reused)
	})
	if err == nil && !d.Detach {
		d.release.printSetAside(ctx)
	}
	switch {
	case err != nil && d.stopped != nil:
		return advice.Add(err, "Compose's containers stay stopped. %s", takeover.WayBack(d.name, *d.stopped))
	case err != nil:
	case d.Detach, d.Quiet:
		d.release.edits.print(d.env)
	default:
		d.release.printSuccess(ctx)
	}
	if isSplit := d.release.isCanary || d.Detach && d.Canary > 0; isSplit && err == nil && !d.Quiet {
		fmt.Fprintln(d.env.Out(), CanarySteps("stack rollback "+d.name))
	}
	return err
}

func (d *deployment) planAndApply(ctx context.Context) error {
	if err := d.readStack(ctx); err != nil {
		return err
	}
	p := makePlan(&d.facts)
	d.show(p)
	if len(p.refusals) > 0 {
		return errors.Join(p.refusals...)
	}
	return d.applyWithTable(ctx, p)
}

// refusal returns an error if the facts that are known so far forbid the deployment.
func (d *deployment) refusal(ctx context.Context) error {
	p := makePlan(&d.facts)
	if len(p.refusals) == 0 {
		d.show(plan{warnings: p.warnings}) // the user can still interrupt the build
		return ctx.Err()
	}
	p.outcomes = nil // none will come about
	d.show(p)
	return errors.Join(p.refusals...)
}

// show prints what a plan has to say.
func (d *deployment) show(p plan) {
	out := d.env.Out()
	if d.DryRun { // its standard output has only the changes
		out = d.env.Err()
	}
	for _, line := range p.outcomes {
		fmt.Fprintln(out, line)
	}
	d.printNewNotes(p.notes...)
	for _, warning := range p.warnings {
		d.warnOnce(warning)
	}
}

func (d *deployment) warnOnce(warning string) {
	if !slices.Contains(d.warned, warning) {
		d.warned = append(d.warned, warning)
		fmt.Fprintln(d.env.Err(), warning)
	}
}

// NotBegun marks the error of a deployment that has ended before its first change of the stack.
type NotBegun struct{ error }

func (e NotBegun) Unwrap() error { return e.error }

// leftBehind says what has become of the cluster if the deployment ends before it has begun to write.
func (d *deployment) leftBehind() string {
	if len(d.pushed) == 0 {
		return "Nothing was created or changed."
	}
	return "No service was created or changed, but the cluster keeps the images that were built: " +
		strings.Join(d.pushed, ", ") + "."
}
