package deploy

import (
	"context"
	"fmt"
	"strings"
	"sync"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/api/tasklist"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
)

// This file collects the facts of a deployment. It changes no service, network, secret or config.

// load reads the files, and the services that the stack has now.
func (d *deployment) load(ctx context.Context, load Loader) (err error) {
	list := sync.OnceValue(func() error { return d.readServices(ctx) })
	variables := sync.OnceValue(d.deployedVariables)
	d.stack, err = load(compose.Options{IsDeployed: func(stack, variable string) bool {
		d.name = stack
		return list() == nil && variables()[variable]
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
	declared, err := d.stack.ServicesAndNetworks(d.name)
	if err != nil {
		return err
	}
	d.declared = declared.Services
	if d.waves, err = d.stack.Waves(); err != nil {
		return err
	}
	return listErr
}

// gather ends at the first refusal, so that no upload or build is wasted.
func (d *deployment) gather(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	awaitCompose := d.findCompose(ctx)
	for _, step := range []func(context.Context) error{
		d.readFeatures, d.readNetworks, d.readExternalObjects, d.readNodeNetworks, d.readHostPIDTasks,
		d.prefetchDigests, awaitCompose, d.refusal,
		d.placeFiles, d.buildImages, d.findPushed, d.checkWithLeader, d.checkImages, d.refusal, d.rehearseCanary,
	} {
		if err := step(ctx); advice.ManagersTimedOut(err) {
			return advice.Add(err, "%s Run 'miniswarm doctor', then deploy again.", d.leftBehind())
		} else if err != nil {
			return advice.Add(err, "%s", d.leftBehind())
		}
	}
	d.readWrittenData(ctx)
	d.readProxyFacts(ctx)
	return nil
}

// readStack reads the objects that the plan changes. Until the release began, another deployment could write them.
func (d *deployment) readStack(ctx context.Context) error {
	checked := d.deployed
	if err := d.readServices(ctx); err != nil {
		return err
	}
	d.deployed, d.oldNames = d.renamed()
	if !sameGroups(checked, d.deployed) {
		if err := d.checkWithLeader(ctx); err != nil {
			return err
		}
	}
	if err := d.readNetworks(ctx); err != nil {
		return err
	}
	if err := d.readObjects(ctx, d.contents()); err != nil {
		return err
	}
	return d.readTasks(ctx, func(spec swarm.ServiceSpec) bool { return d.mayBeInit(spec) || d.beginsHostPID(spec) })
}

// readFeatures sends an empty check, whose response has the leader's level.
func (d *deployment) readFeatures(ctx context.Context) (err error) {
	d.leader, err = daemonclient.Check(ctx, d.env.Client(), api.CheckRequest{})
	if err != nil {
		return fmt.Errorf("cannot check the stack: %w", advice.FailedRead(err))
	}
	d.apiVersion = d.env.Client().ClientVersion()
	d.deployed, d.oldNames = d.renamed()
	return nil
}

func (d *deployment) readServices(ctx context.Context) error {
	services, err := d.env.Client().ServiceList(ctx, swarm.ServiceListOptions{Filters: filterOf(d.name), Status: true})
	if err != nil {
		return fmt.Errorf("cannot list the services of stack %s: %w", d.name, err)
	}
	d.deployed = make(map[string]swarm.Service)
	for _, svc := range services {
		d.deployed[svc.Spec.Name] = svc
	}
	return nil
}

// deployedVariables returns the variables of the stack's services, as NAME=VALUE.
func (f *facts) deployedVariables() map[string]bool {
	variables := make(map[string]bool)
	for _, svc := range f.deployed {
		if c := svc.Spec.TaskTemplate.ContainerSpec; c != nil {
			for _, variable := range c.Env {
				variables[variable] = true
			}
		}
	}
	return variables
}

func (d *deployment) readNetworks(ctx context.Context) (err error) {
	if d.networks, err = d.env.Client().NetworkList(ctx, network.ListOptions{}); err != nil {
		return fmt.Errorf("cannot list the networks of stack %s: %w", d.name, err)
	}
	return nil
}

// readTasks reads the tasks of the deployed services for which they are needed, and of the pruned ones.
func (d *deployment) readTasks(ctx context.Context, needed func(swarm.ServiceSpec) bool) error {
	var filter []string
	for _, spec := range d.specs.Services {
		if old, isDeployed := d.deployed[spec.Name]; isDeployed && needed(spec) {
			filter = append(filter, "service", old.ID)
		}
	}
	for _, old := range d.pruned() {
		filter = append(filter, "service", old.ID)
	}
	if len(filter) == 0 {
		return nil
	}
	tasks, err := tasklist.Get(ctx, d.env.Client(), filter...)
	if err != nil {
		return fmt.Errorf("cannot list the tasks of stack %s: %w", d.name, err)
	}
	d.tasks = make(map[string][]swarm.Task)
	for _, t := range tasks {
		d.tasks[t.ServiceID] = append(d.tasks[t.ServiceID], t)
	}
	return nil
}

func (d *deployment) readObjects(ctx context.Context, names []objectName) error {
	for _, o := range names {
		switch stored, err := d.findObject(ctx, o); {
		case err == nil:
			d.objects[o] = stored
		case !errdefs.IsNotFound(err):
			return fmt.Errorf("cannot look up %s %s: %w", o.kind, o.name, err)
		}
	}
	return nil
}

func (d *deployment) findObject(ctx context.Context, o objectName) (stored storedObject, err error) {
	var found string
	switch cl := d.env.Client(); o.kind {
	case "network":
		n, err := cl.NetworkInspect(ctx, o.name, network.InspectOptions{})
		return storedObject{id: n.ID, isLocal: n.Scope != "swarm"}, err
	case "secret":
		var s swarm.Secret
		s, _, err = cl.SecretInspectWithRaw(ctx, o.name)
		stored.id, stored.version, found = s.ID, s.Version, s.Spec.Name
	default:
		var c swarm.Config
		c, _, err = cl.ConfigInspectWithRaw(ctx, o.name)
		stored.id, stored.version, found = c.ID, c.Version, c.Spec.Name
	}
	if err == nil && !strings.EqualFold(found, o.name) { // a name such as "db" may begin the id of another object
		err = errdefs.ErrNotFound
	}
	return stored, err
}
