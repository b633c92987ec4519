// Package stack has the commands that read Compose files: "stack deploy" and "stack config".
//
// A deployment checks the whole stack first, then writes it in the order of depends_on, and waits for its services.
package stack

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/docker/cli/cli"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/converge"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/image"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/api/daemonclient"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
)

// CLI is the environment of "stack deploy".
type CLI interface {
	image.CLI
	// StartDryRun makes the client collect changes instead of making them, if the command has --dry-run.
	StartDryRun(*cobra.Command) bool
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

// DeployCommand returns "stack deploy".
func DeployCommand(dc CLI) *cobra.Command {
	d := &deployment{dc: dc, ids: make(map[[2]string]string)}
	cmd := &cobra.Command{
		Use: "deploy [OPTIONS] [STACK]", Aliases: []string{"up"},
		Short: "Deploy a new stack or update an existing stack",
		Args:  cli.RequiresMaxArgs(1),
		RunE: func(cmd *cobra.Command, _ []string) error {
			d.release.began = time.Now()
			d.overridesPullPolicy = cmd.Flags().Changed("resolve-image")
			if err := d.release.readFlags(cmd); err != nil {
				return err
			}
			if err := d.load(cmd); err != nil {
				return err
			}
			return explainChangedContent(d.run(cmd.Context(), dc.StartDryRun(cmd)), d.stack, d.name)
		},
	}
	addComposeFlags(cmd)
	d.release.addFlags(cmd)
	f := cmd.Flags()
	f.BoolVar(&d.sendAuth, "with-registry-auth", false, "Send registry authentication details to Swarm agents")
	f.BoolVar(&d.rebuilds, "build", false,
		"Build images even if they already exist")
	f.BoolVar(&d.prunes, "prune", false,
		"Remove services that are no longer in the Compose files, or whose profile is not active")
	f.BoolVar(&d.forced, "force", false, "Deploy even if the files appear to belong to a different project")
	f.BoolVar(&d.sendFiles, "send-files", false,
		"Upload the project's files and read-only directories even if they exist on the nodes")
	f.StringVar(&d.resolveImage, "resolve-image", "always",
		`Query the registry to resolve image digest and supported platforms ("always", "changed", "never")`)
	f.BoolVarP(&d.detach, "detach", "d", false,
		"Do not wait for services to converge or for depends_on conditions")
	f.BoolVarP(&d.quiet, "quiet", "q", false, "Suppress progress output")
	return cmd
}

// deployment is one run of "stack deploy".
type deployment struct {
	dc                              CLI
	resolveImage                    string
	sendAuth, prunes, detach, quiet bool
	rebuilds, sendFiles, forced     bool
	// overridesPullPolicy is set if the command has --resolve-image.
	overridesPullPolicy bool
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
func (d *deployment) load(cmd *cobra.Command) (err error) {
	if !slices.Contains([]string{"always", "changed", "never"}, d.resolveImage) {
		return fmt.Errorf("invalid --resolve-image %q: use always, changed or never", d.resolveImage)
	}
	list := sync.OnceValue(func() error { return d.listDeployed(cmd.Context()) })
	d.stack, err = loadStack(d.dc, cmd, compose.Options{IsDeployed: func(stack, variable string) bool {
		d.name = stack
		return list() == nil && d.variables[variable]
	}})
	if err != nil {
		return err
	}
	if d.name = d.stack.Name; d.name == "" && cmd.Flags().NArg() == 0 {
		return errors.New("the stack has no name: give one as an argument, or as \"name:\" in the Compose file")
	}
	if err := ValidNames(cmd, append([]string{d.name}, cmd.Flags().Args()...)); err != nil {
		return err
	}
	host := d.dc.DockerEndpoint().Host
	if err := daemonclient.CheckStackAccess(cmd.Context(), d.dc.Client(), host, d.name, false); err != nil {
		return err
	}
	listErr := list()
	dry, _ := cmd.Flags().GetBool("dry-run") // without the flag, it is no dry run
	printNotesOf(cmd.Context(), d, dry)
	if d.specs, err = d.stack.Specs(d.name); err != nil {
		return err
	}
	if listErr != nil {
		return listErr
	}
	return d.findRenames(cmd.Context())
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
		if err == nil && !dry && !d.detach && !d.quiet {
			d.release.printSuccess(ctx)
		} else if err == nil && !dry {
			d.release.edits.print(d.dc)
		}
	}()
	if d.detach && len(d.stack.Depends) > 0 && !dry {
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
	if !dry && !d.detach {
		return d.rollOut(ctx, steps)
	}
	if err := d.writeAll(ctx, steps, dry); err != nil || !dry {
		return err
	}
	return d.dc.PrintPlan(ctx, d.unbuilt...)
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
	services, err := d.dc.Client().ServiceList(ctx, swarm.ServiceListOptions{Filters: d.filter(), Status: true})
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
	if !d.prunes {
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
		fmt.Fprintln(d.dc.Out(), "Removing service", old.Spec.Name)
		if err := d.dc.Client().ServiceRemove(ctx, old.ID); err != nil {
			return fmt.Errorf("cannot remove service %s: %w", old.Spec.Name, err)
		}
	}
	return nil
}

// ValidNames refuses empty names. It checks the arguments of a command.
func ValidNames(_ *cobra.Command, names []string) error {
	for _, name := range names {
		if strings.Trim(name, "'\" \t\r\n") == "" {
			return fmt.Errorf("invalid stack name %q: it must not be empty", name)
		}
	}
	return nil
}
