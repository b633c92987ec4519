package dockercli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/docker/cli/cli"
	"github.com/docker/cli/cli/command/stack/options"
	stackswarm "github.com/docker/cli/cli/command/stack/swarm"
	"github.com/docker/cli/cli/compose/convert"
	"github.com/docker/docker/api/types/swarm"
	"github.com/spf13/cobra"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/compose"
)

//lint:file-ignore SA1019 see commands.go

// adaptDeploy makes "stack deploy" read today's Compose files, deploy in the order of depends_on, and wait until the
// services run. It also adds --dry-run.
func adaptDeploy(rc *recordingCLI, cmd *cobra.Command) {
	addComposeFlags(cmd)
	addDryRunFlag(cmd)
	cmd.Use = "deploy [OPTIONS] [STACK]"
	cmd.Args = cli.RequiresMaxArgs(1)
	detach := cmd.Flags().Lookup("detach")
	detach.DefValue = "false"
	if err := detach.Value.Set("false"); err != nil {
		panic("stack deploy: set the default of --detach: " + err.Error()) // --detach is a boolean
	}
	detach.Usage = "Do not wait until the services run, nor for the conditions of depends_on"
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		stack, err := loadStack(rc, cmd)
		if err != nil {
			return err
		}
		d := &deployment{rc: rc, cmd: cmd, stack: stack}
		if d.opts, err = deployOptions(cmd, args, stack.Name); err != nil {
			return err
		}
		printNotes(rc, stack)
		return explainChangedContent(d.run(cmd.Context()), stack, convert.NewNamespace(d.opts.Namespace))
	}
}

// deployOptions returns the flags of "stack deploy". The name in the Compose file is for a command line without one.
func deployOptions(cmd *cobra.Command, args []string, nameInFile string) (options.Deploy, error) {
	var o options.Deploy
	f := cmd.Flags()
	var errs [5]error
	o.ResolveImage, errs[0] = f.GetString("resolve-image")
	o.SendRegistryAuth, errs[1] = f.GetBool("with-registry-auth")
	o.Prune, errs[2] = f.GetBool("prune")
	o.Detach, errs[3] = f.GetBool("detach")
	o.Quiet, errs[4] = f.GetBool("quiet")
	if err := errors.Join(errs[:]...); err != nil {
		return o, err
	}
	if !slices.Contains([]string{"always", "changed", "never"}, o.ResolveImage) { // Docker checks it after --prune
		return o, fmt.Errorf("invalid --resolve-image %q: use always, changed or never", o.ResolveImage)
	}
	switch o.Namespace = nameInFile; {
	case len(args) == 1:
		o.Namespace = args[0]
	case nameInFile == "":
		return o, errors.New("the stack has no name: give one as an argument, or as \"name:\" in the Compose file")
	}
	if strings.Trim(o.Namespace, `'" `) == "" {
		return o, fmt.Errorf("invalid stack name: %q", o.Namespace)
	}
	return o, nil
}

// deployment is one run of "stack deploy".
type deployment struct {
	rc    *recordingCLI
	cmd   *cobra.Command
	stack *compose.Stack
	opts  options.Deploy
	// services has the ids of the services deployed so far, by their names in the Compose file.
	services map[string]string
	// deployed has the services that the stack had before, by their names in the cluster.
	deployed map[string]swarm.Service
}

func (d *deployment) run(ctx context.Context) error {
	namespace := convert.NewNamespace(d.opts.Namespace)
	rec := d.rc.recorder()
	if err := d.listDeployed(ctx); err != nil {
		return err
	}
	rec.adjust = &stackAdjuster{stack: d.stack, namespace: namespace, deployed: d.deployed}
	dry := startDryRun(d.rc, d.cmd)
	if err := d.checkExternal(ctx); err != nil {
		return err
	}
	waves, err := d.stack.Waves()
	if err != nil {
		return err
	}
	waves = d.releasePortsFirst(waves)
	if err := d.check(ctx, slices.Concat(waves...)); err != nil {
		return err
	}
	if err := d.prune(ctx); err != nil {
		return err
	}
	if d.opts.Detach && len(d.stack.Depends) > 0 && !dry {
		fmt.Fprintln(
			d.rc.Err(),
			"Because of --detach, the services are created in the order of depends_on, without waiting for its conditions.",
		)
	}
	d.services = make(map[string]string)
	for _, wave := range waves {
		if err := d.deployWave(ctx, namespace, wave, dry); err != nil {
			return err
		}
	}
	if dry {
		return printPlan(ctx, d.rc)
	}
	if d.opts.Detach {
		return nil
	}
	var errs []error
	for _, id := range rec.written {
		if len(rec.written) > 1 && !d.opts.Quiet {
			fmt.Fprintf(d.rc.Out(), "service %s:\n", d.serviceName(id, namespace))
		}
		if err := waitForService(ctx, d.rc, id, d.opts.Quiet); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", d.serviceName(id, namespace), err))
		}
	}
	return errors.Join(errs...)
}

// serviceName returns the name in the cluster of a service that was deployed.
func (d *deployment) serviceName(id string, namespace convert.Namespace) string {
	for name, deployed := range d.services {
		if deployed == id {
			return namespace.Scope(name)
		}
	}
	return id
}

// deployWave creates and updates the services of one wave, after the conditions of their depends_on are met. The
// first wave also creates the networks, secrets and configs.
func (d *deployment) deployWave(ctx context.Context, namespace convert.Namespace, wave []string, dry bool) error {
	if !d.opts.Detach && !dry {
		for _, dep := range d.dependencies(wave) {
			if err := d.waitForDependency(ctx, dep); err != nil {
				return err
			}
		}
	}
	cfg := *d.stack.Config
	cfg.Services = nil
	for _, svc := range d.stack.Config.Services {
		if slices.Contains(wave, svc.Name) {
			cfg.Services = append(cfg.Services, svc)
		}
	}
	opts := d.opts
	opts.Prune, opts.Detach = false, true
	if err := d.cmd.Flags().Set("detach", "true"); err != nil {
		return err
	}
	rec := d.rc.recorder()
	before := len(rec.written)
	if err := stackswarm.RunDeploy(ctx, d.rc, d.cmd.Flags(), &opts, &cfg); err != nil {
		return err
	}
	for _, id := range rec.written[before:] {
		svc, _, err := rec.ServiceInspectWithRaw(ctx, id, swarm.ServiceInspectOptions{})
		if err != nil {
			return err
		}
		d.services[namespace.Descope(svc.Spec.Name)] = id
	}
	return nil
}

// dependencies returns what the services of a wave depend on, without duplicates.
func (d *deployment) dependencies(wave []string) []compose.Dependency {
	var all []compose.Dependency
	for _, name := range wave {
		for _, dep := range d.stack.Depends[name] {
			same := func(o compose.Dependency) bool { return o.Service == dep.Service && o.Condition == dep.Condition }
			if !slices.ContainsFunc(all, same) {
				all = append(all, dep)
			}
		}
	}
	return all
}

func (d *deployment) listDeployed(ctx context.Context) error {
	filter := filterOf("label", convert.LabelNamespace+"="+d.opts.Namespace)
	services, err := d.rc.recorder().ServiceList(ctx, swarm.ServiceListOptions{Filters: filter})
	if err != nil {
		return fmt.Errorf("list the services of stack %s: %w", d.opts.Namespace, err)
	}
	d.deployed = make(map[string]swarm.Service)
	for _, svc := range services {
		d.deployed[svc.Spec.Name] = svc
	}
	return nil
}

// pruned returns the services that --prune removes: those that the Compose files no longer have.
func (d *deployment) pruned() []swarm.Service {
	if !d.opts.Prune {
		return nil
	}
	gone := maps.Clone(d.deployed)
	for _, svc := range d.stack.Config.Services {
		delete(gone, d.opts.Namespace+"_"+svc.Name)
	}
	byName := func(a, b swarm.Service) int { return strings.Compare(a.Spec.Name, b.Spec.Name) }
	return slices.SortedFunc(maps.Values(gone), byName)
}

func (d *deployment) prune(ctx context.Context) error {
	rec := d.rc.recorder()
	for _, old := range d.pruned() {
		fmt.Fprintln(d.rc.Out(), "Removing service", old.Spec.Name)
		if err := rec.ServiceRemove(ctx, old.ID); err != nil {
			return fmt.Errorf("remove service %s: %w", old.Spec.Name, err)
		}
	}
	return nil
}
