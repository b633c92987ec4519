// Package deploy deploys a stack from its Compose files, and rolls it back. It runs in the client.
//
// A deployment checks the whole stack first, then writes it in the order of depends_on, and waits for its services.
package deploy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/api/daemonclient"
	"github.com/miniswarm/miniswarm/internal/api/timeout"
	"github.com/miniswarm/miniswarm/internal/image/imagebuild"
	"github.com/miniswarm/miniswarm/internal/rollout/converge"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
)

// Env is the environment of a deployment. In a dry run, its client collects changes instead of making them.
type Env interface {
	imagebuild.Env
	// RegistryLogin returns the user's encoded credentials for an image's registry.
	RegistryLogin(image string) (string, error)
	// PrintPlan prints what the collected changes would do.
	PrintPlan(ctx context.Context, unbuilt ...string) error
	// ResolveImages looks up images in their registries, each with its credentials. The client caches the responses.
	ResolveImages(ctx context.Context, logins map[string]string) (found map[string]bool)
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

	Build, Force, Prune, SendAuth, SendFiles bool
	Detach, DryRun, Quiet, RollbackOnFailure bool
	// Timeout limits the rollback after a failure. The context limits the deployment.
	Timeout timeout.Limit
}

// Loader reads the Compose files with these options, to which it adds the files and the stack's name.
type Loader func(compose.Options) (*compose.Stack, error)

// Run deploys a stack.
func Run(ctx context.Context, env Env, opts Options, load Loader) error {
	d := &deployment{
		env: env, Options: opts, ids: make(map[[2]string]string),
		release: release{began: time.Now(), rollsBack: opts.RollbackOnFailure, limit: opts.Timeout},
	}
	if err := d.load(ctx, load); err != nil {
		return err
	}
	return explainChangedContent(d.run(ctx, d.DryRun), d.stack, d.name)
}

// deployment is one run of "stack deploy".
type deployment struct {
	env Env
	Options
	// clusterImages has the images stored in the cluster, if findPushed has had to list them.
	clusterImages []api.Image

	name  string
	stack *compose.Stack
	specs *compose.Specs
	// waves has the keys of the services in the order of depends_on.
	waves [][]string
	// release records the deployment in the stack's history.
	release release
	// ids has the ids of secrets and configs, by kind and name.
	ids map[[2]string]string
	// unbuilt has the images that a dry run would build for the first time.
	unbuilt []string
	// pushed has the images that were built and sent to the cluster.
	pushed []string
	// reused has the services that got an existing image, and that --build would build.
	reused []string
	// newContent has the secrets and configs whose content the deployment changes.
	newContent newContent
	// placement has the directories that pin services.
	placement api.StackPlacement
	// hasBaselines is set if all managers can store baselines, which say what a new replica must do to be ready.
	hasBaselines bool
	// keepsReplicaData is set if all nodes pass anonymous volumes and writable files on to a replica's next task.
	keepsReplicaData bool
	// hasInitServices is set if all managers support init services, which run once and exit (initservices.go).
	hasInitServices bool
	// deployed has the services that the stack had before, by their names in the cluster.
	deployed map[string]swarm.Service
	// oldNames has the names that renamed services had before. Their keys, also in deployed, are the new names.
	oldNames map[string]string
	// variables has the variables of those services, as NAME=VALUE.
	variables map[string]bool
}

// key returns the key that a service has in the Compose file.
func (d *deployment) key(service string) string { return d.stack.ServiceKey(d.name, service) }

// filter matches the objects of the stack.
func (d *deployment) filter() filters.Args { return filterOf(d.name) }

func filterOf(stack string) filters.Args {
	return filters.NewArgs(filters.Arg("label", compose.LabelStack+"="+stack))
}

// load reads the files, and the services that the stack has now.
func (d *deployment) load(ctx context.Context, load Loader) (err error) {
	list := sync.OnceValue(func() error { return d.listDeployed(ctx) })
	d.stack, err = load(compose.Options{IsDeployed: func(stack, variable string) bool {
		d.name = stack
		return list() == nil && d.variables[variable]
	}})
	if err != nil {
		return err
	}
	d.name = d.stack.Name
	if err := daemonclient.CheckStackAccess(ctx, d.env.Client(), d.env.Host(), d.name, false); err != nil {
		return err
	}
	listErr := list()
	printNotesOf(ctx, d, d.DryRun)
	if d.specs, err = d.stack.Specs(d.name); err != nil {
		return err
	}
	if listErr != nil {
		return listErr
	}
	return d.findRenames(ctx)
}

// NotBegun marks the error of a deployment that has ended before its first change of the stack.
type NotBegun struct{ error }

func (e NotBegun) Unwrap() error { return e.error }

// prepare sends files and images, and checks the stack.
func (d *deployment) prepare(ctx context.Context, dry bool) ([]deployStep, error) {
	if err := d.checkExternal(ctx); err != nil {
		return nil, advice.Add(err, "Nothing was created or changed.")
	}
	var err error
	if d.waves, err = d.stack.Waves(); err != nil {
		return nil, err
	}
	if err := d.checkProject(dry); err != nil {
		return nil, advice.Add(err, "Nothing was created or changed.")
	}
	if err := d.withholdHostPID(ctx); err != nil {
		return nil, advice.Add(err, "Nothing was created or changed.")
	}
	if err := d.placeFiles(ctx, dry); err != nil {
		return nil, advice.Add(err, "Nothing was created or changed.")
	}
	if d.unbuilt, err = buildImages(ctx, d, d.waves, dry); err != nil {
		return nil, advice.Add(err, "%s", d.leftBehind())
	}
	if err := d.findPushed(ctx); err != nil {
		return nil, advice.Add(err, "%s", d.leftBehind())
	}
	if err := d.check(ctx, d.steps(d.waves)); err != nil {
		return nil, err
	}
	return d.steps(d.waves), nil // now with their placement groups
}

// leftBehind says what has become of the cluster if the deployment ends before it has begun to write.
func (d *deployment) leftBehind() string {
	if len(d.pushed) == 0 {
		return "Nothing was created or changed."
	}
	return "No service was created or changed, but the cluster keeps the images that were built: " +
		strings.Join(d.pushed, ", ") + "."
}

func (d *deployment) run(ctx context.Context, dry bool) (err error) {
	steps, err := d.prepare(ctx, dry)
	if err != nil {
		return NotBegun{err}
	}
	noteStores(d, dry)
	warnOfReplicaVolumes(ctx, d)
	adviseOnProxies(ctx, d)
	defer func() {
		if err == nil && !dry && !d.Detach && !d.Quiet {
			d.release.printSuccess(ctx)
		} else if err == nil && !dry {
			d.release.edits.print(d.env)
		}
	}()
	if d.Detach && len(d.stack.Depends) > 0 && !dry {
		d.printNewNotes(note{text: "Because of --detach, the services are created in the order of depends_on, " +
			"without waiting for its conditions."})
	}
	if dry {
		return d.apply(ctx, steps, true)
	}
	return d.release.record(ctx, d, func(ctx context.Context) error {
		// Another deployment may have written since the files were read. From now on it cannot.
		checked := d.deployed
		if err := d.listDeployed(ctx); err != nil {
			return err
		}
		if err := d.findRenames(ctx); err != nil {
			return err
		}
		if err := d.regroup(ctx, checked); err != nil {
			return err
		}
		d.printNewGroups()
		return adviseBuild(d.apply(ctx, d.steps(d.waves), false), d.reused)
	})
}

// apply makes the changes of a stack that has been checked.
func (d *deployment) apply(ctx context.Context, steps []deployStep, dry bool) error {
	d.printRenames()
	for _, do := range []func(context.Context) error{d.prune, d.createNetworks, d.writeSecrets, d.writeConfigs} {
		if err := do(ctx); err != nil {
			return advisePartialDeploy(err, dry)
		}
	}
	if !dry && !d.Detach {
		return d.rollOut(ctx, steps)
	}
	if err := d.writeAll(ctx, steps, dry); err != nil || !dry {
		return err
	}
	return d.env.PrintPlan(ctx, d.unbuilt...)
}

// advisePartialDeploy adds to the error of a failed write what has become of the stack.
func advisePartialDeploy(err error, dry bool) error {
	if dry {
		return err
	}
	step := "Fix the cause and deploy again."
	switch {
	case errors.Is(err, converge.ErrRemoved):
		step = "To recreate the service, deploy again."
	case advice.ManagersTimedOut(err):
		step = "Run 'miniswarm doctor', then deploy again:\nthe command checks what already exists and does the rest."
	}
	return advice.Add(err, "The deployment stopped here; earlier changes are kept. %s", step)
}

func (d *deployment) listDeployed(ctx context.Context) error {
	services, err := d.env.Client().ServiceList(ctx, swarm.ServiceListOptions{Filters: d.filter(), Status: true})
	if err != nil {
		return fmt.Errorf("cannot list the services of stack %s: %w", d.name, err)
	}
	d.deployed, d.variables = make(map[string]swarm.Service), make(map[string]bool)
	for _, svc := range services {
		d.deployed[svc.Spec.Name] = svc
		if c := svc.Spec.TaskTemplate.ContainerSpec; c != nil {
			for _, variable := range c.Env {
				d.variables[variable] = true
			}
		}
	}
	return nil
}

// pruned returns the services that --prune removes: those that the Compose files no longer have.
func (d *deployment) pruned() []swarm.Service {
	if !d.Prune {
		return nil
	}
	gone := maps.Clone(d.deployed)
	for _, svc := range d.specs.Services {
		delete(gone, svc.Name)
	}
	byName := func(a, b swarm.Service) int { return strings.Compare(a.Spec.Name, b.Spec.Name) }
	return slices.SortedFunc(maps.Values(gone), byName)
}

func (d *deployment) prune(ctx context.Context) error {
	for _, old := range d.pruned() {
		fmt.Fprintln(d.env.Out(), "Removing service", old.Spec.Name)
		if err := d.env.Client().ServiceRemove(ctx, old.ID); err != nil {
			return fmt.Errorf("cannot remove service %s: %w", old.Spec.Name, err)
		}
	}
	return nil
}
