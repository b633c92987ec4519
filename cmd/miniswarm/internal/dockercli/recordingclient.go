package dockercli

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/streams"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/internal/admission/dryrun"
	"github.com/miniswarm/miniswarm/internal/client/converge"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// recordingCLI is the environment of Docker's commands. Its client records what they write.
type recordingCLI struct {
	command.Cli
	version  string
	describe func(error) string
	// mute discards what a command prints to standard output.
	mute bool
	// out replaces standard output; nil leaves it.
	out *streams.Out
	// err replaces standard error; nil leaves it.
	err *streams.Out
	// terminal is standard output for the display of progress, which has escape codes of its own.
	terminal *streams.Out

	once   sync.Once
	client *recordingClient
}

func (c *recordingCLI) Client() client.APIClient { return c.recorder() }

func (c *recordingCLI) Host() string { return c.DockerEndpoint().Host }

func (c *recordingCLI) RegistryLogin(image string) (string, error) {
	return command.RetrieveAuthTokenFromImage(c.ConfigFile(), image)
}

func (c *recordingCLI) Out() *streams.Out {
	if c.mute {
		return streams.NewOut(io.Discard)
	}
	return cmp.Or(c.out, c.Cli.Out())
}

func (c *recordingCLI) Err() *streams.Out { return cmp.Or(c.err, c.Cli.Err()) }

// editOutput collects what run prints to standard output, and prints the edited text.
func (c *recordingCLI) editOutput(run func() error, edit func(string) string) error {
	var text bytes.Buffer
	out, former := c.Out(), c.out
	c.out = streams.NewOut(&text)
	err := run()
	if c.out = former; text.Len() == 0 {
		return err
	}
	_, writeErr := fmt.Fprint(out, edit(text.String()))
	return cmp.Or(err, writeErr)
}

// Waiter waits for the services that the command has written so far.
func (c *recordingCLI) Waiter() converge.Waiter {
	rec := c.recorder()
	return converge.Waiter{
		Changes: rec.Changes, Client: rec.APIClient, Out: c.Out(), Err: c.Err(), Terminal: c.terminal, Shown: rec.hints,
	}
}

// Describe words an error that is printed instead of returned.
func (c *recordingCLI) Describe(err error) string { return c.describe(err) }

// recorder returns the client. The first call connects to the daemon.
func (c *recordingCLI) recorder() *recordingClient {
	c.once.Do(func() {
		daemonclient.KeepReasons(c.Cli.Client())
		c.client = &recordingClient{APIClient: c.Cli.Client(), hints: make(map[string]bool)}
		c.client.Began = time.Now()
	})
	return c.client
}

// recordingClient is Docker's client. It records the services that are written, and in a dry run it writes nothing.
type recordingClient struct {
	client.APIClient
	converge.Changes
	hints map[string]bool // see [converge.Waiter.Shown]
	// plan collects the changes of a dry run; nil makes the changes.
	plan *dryrun.Request
	// showStopped makes ServiceRemove record the tasks that it stops.
	showStopped bool
	stopped     []stoppedTask
	// removed has the arguments of ServiceRemove: names, ids or their prefixes.
	removed []string
	// showOneOffs makes TaskList return one-off tasks too.
	showOneOffs bool
	// networkErrs are the errors of NetworkRemove.
	networkErrs []error
	// returnedVolumes are the replica volumes whose data is back with Docker Compose.
	returnedVolumes []string
	// wayBack has the lines about the Compose projects that removed stacks had taken over.
	wayBack []string
	// nodeSpecs are the specs of the nodes that a command has read, by id. See NodeUpdate.
	nodeSpecs map[string]json.RawMessage
	// inspected has an inspectedService for each service that a command has read, by id.
	inspected sync.Map
	// domains has the domains of the services that a command has read or listed, by short id.
	domains     sync.Map
	domainFlags domainFlags
	images      imageResolver
}

func (r *recordingClient) ServiceCreate(
	ctx context.Context, spec swarm.ServiceSpec, opts swarm.ServiceCreateOptions,
) (swarm.ServiceCreateResponse, error) {
	var warnings []string
	if opts.QueryRegistry {
		warnings = r.images.resolve(ctx, r.APIClient, &spec.TaskTemplate, swarm.TaskSpec{}, opts.EncodedRegistryAuth)
		opts.QueryRegistry = false
	}
	if r.plan != nil {
		r.planService(dryrun.Service{Spec: spec, RegistryAuth: opts.EncodedRegistryAuth})
		return swarm.ServiceCreateResponse{ID: spec.Name, Warnings: warnings}, nil
	}
	resp, err := r.APIClient.ServiceCreate(ctx, spec, opts)
	if err == nil {
		resp.Warnings = append(resp.Warnings, warnings...)
		r.Written = append(r.Written, resp.ID)
		r.RememberName(resp.ID, spec.Name)
	}
	return resp, err
}

func (r *recordingClient) ServiceUpdate(
	ctx context.Context, id string, version swarm.Version, spec swarm.ServiceSpec, opts swarm.ServiceUpdateOptions,
) (swarm.ServiceUpdateResponse, error) {
	var warnings []string
	old, _ := r.lastRead(id)
	if opts.QueryRegistry {
		warnings = r.images.resolve(ctx, r.APIClient, &spec.TaskTemplate, old.task, opts.EncodedRegistryAuth)
		opts.QueryRegistry = false
	}
	if r.plan != nil {
		rollback := opts.Rollback == "previous"
		r.planService(dryrun.Service{ID: id, Spec: spec, Rollback: rollback, RegistryAuth: opts.EncodedRegistryAuth})
		return swarm.ServiceUpdateResponse{Warnings: warnings}, nil
	}
	resp, err := r.updateService(ctx, id, version, spec, opts)
	if err == nil {
		resp.Warnings = append(resp.Warnings, warnings...)
		resp.Warnings = append(resp.Warnings, r.domainFlags.warnings(old.domains, &spec)...)
		r.Written = append(r.Written, id)
		r.RememberName(id, spec.Name)
		if count := settings.Replicas(&spec); count != old.replicas {
			r.RememberCount(id, count)
		}
		if spec.TaskTemplate.ForceUpdate > old.task.ForceUpdate {
			r.Forced = append(r.Forced, id)
		}
	}
	return resp, err
}

// planService adds a service to a dry run, with the image that a real request would have.
func (r *recordingClient) planService(p dryrun.Service) {
	addTag(&p.Spec.TaskTemplate)
	p.Resolved = true
	r.plan.Services = append(r.plan.Services, p)
}

func (r *recordingClient) ServiceRemove(ctx context.Context, id string) error {
	if r.plan != nil {
		r.plan.Remove = append(r.plan.Remove, id)
		return nil
	}
	if r.showStopped {
		r.stopped = append(r.stopped, runningTasks(ctx, r.APIClient, id)...)
	}
	r.removed = append(r.removed, id)
	return r.APIClient.ServiceRemove(ctx, id)
}

func (r *recordingClient) NetworkCreate(
	ctx context.Context, name string, opts network.CreateOptions,
) (network.CreateResponse, error) {
	if r.plan == nil {
		return r.APIClient.NetworkCreate(ctx, name, opts)
	}
	r.plan.Networks = append(r.plan.Networks, network.CreateRequest{Name: name, CreateOptions: opts})
	return network.CreateResponse{ID: name}, nil
}

func (r *recordingClient) SecretCreate(ctx context.Context, spec swarm.SecretSpec) (swarm.SecretCreateResponse, error) {
	if r.plan != nil {
		r.plan.Secrets = addPlanned(r.plan.Secrets, spec.Name)
		return swarm.SecretCreateResponse{ID: plannedID(spec.Name)}, nil
	}
	return r.APIClient.SecretCreate(ctx, spec)
}

func (r *recordingClient) SecretUpdate(
	ctx context.Context, id string, version swarm.Version, spec swarm.SecretSpec,
) error {
	if r.plan != nil {
		return nil
	}
	return r.APIClient.SecretUpdate(ctx, id, version, spec)
}

func (r *recordingClient) ConfigCreate(ctx context.Context, spec swarm.ConfigSpec) (swarm.ConfigCreateResponse, error) {
	if r.plan != nil {
		r.plan.Configs = addPlanned(r.plan.Configs, spec.Name)
		return swarm.ConfigCreateResponse{ID: plannedID(spec.Name)}, nil
	}
	return r.APIClient.ConfigCreate(ctx, spec)
}

func (r *recordingClient) ConfigUpdate(
	ctx context.Context, id string, version swarm.Version, spec swarm.ConfigSpec,
) error {
	if r.plan != nil {
		return nil
	}
	return r.APIClient.ConfigUpdate(ctx, id, version, spec)
}
