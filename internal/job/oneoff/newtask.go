package oneoff

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// NewTask returns the one-off task that a request asks of a service, or refuses the request. Such a task runs the
// command of "service run" with the service's spec and volumes. It is not a replica, so it gets no domains, network
// aliases, health check or restarts.
func NewTask(
	snap *cluster.Snapshot, svc *cluster.Service, req api.RunRequest, id string, now time.Time,
) (*cluster.Task, error) {
	switch {
	case svc.Spec.TaskTemplate.ContainerSpec == nil:
		return nil, apierror.BadRequest("service %s runs no containers; choose another service", svc.Spec.Name)
	case req.Workdir != "" && !path.IsAbs(req.Workdir):
		return nil, apierror.BadRequest("the working directory %q is invalid; give an absolute path", req.Workdir)
	case slices.ContainsFunc(req.Env, func(e string) bool { return nameOf(e) == "" }):
		return nil, apierror.BadRequest("an environment variable has no name; write NAME=VALUE")
	}
	t := volumeplace.Sample(svc, slotFor(snap, svc))
	t.ID, t.ServiceID, t.SpecVersion, t.RegistryAuth = id, "", swarm.Version{}, svc.RegistryAuth
	t.OneOff = &cluster.OneOff{ServiceID: svc.ID, Detached: req.Detach, Height: req.Height, Width: req.Width}
	t.Status.Timestamp, t.Status.Message = now, "created"
	if !req.Detach {
		t.DesiredState = swarm.TaskStateReady
	}
	t.ServiceAnnotations.Labels = maps.Clone(svc.Spec.Labels)
	maps.DeleteFunc(t.ServiceAnnotations.Labels, func(label, _ string) bool {
		return strings.HasPrefix(label, cluster.LabelDomain)
	})
	t.Spec.ContainerSpec = containerFor(*t.Spec.ContainerSpec, req)
	t.Spec.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
	t.Spec.Networks = slices.Clone(t.Spec.Networks)
	for i := range t.Spec.Networks {
		t.Spec.Networks[i].Aliases = nil
	}
	if t.Spec.Placement != nil {
		t.Spec.Placement = new(*t.Spec.Placement)
		t.Spec.Placement.MaxReplicas = 0
	}
	return t, nil
}

// slotFor returns the slot whose volumes a one-off task gets: the lowest that the service has. The state of its replica
// does not count, or chance would choose the data of a service that crashes.
func slotFor(snap *cluster.Snapshot, svc *cluster.Service) int {
	if svc.Spec.Mode.Replicated == nil {
		return 0
	}
	for t := range snap.TasksOfService(svc.ID) { // by slot
		if t.DesiredState != swarm.TaskStateRemove {
			return t.Slot
		}
	}
	return 1
}

func containerFor(c swarm.ContainerSpec, req api.RunRequest) *swarm.ContainerSpec {
	if req.Entrypoint != nil {
		c.Command, c.Args = []string{*req.Entrypoint}, nil
	}
	if len(req.Command) > 0 {
		c.Args = req.Command
	}
	c.Env = slices.Clone(c.Env)
	for _, e := range req.Env {
		c.Env = slices.DeleteFunc(c.Env, func(old string) bool { return nameOf(old) == nameOf(e) })
		if name, value, ok := strings.Cut(e, "="); ok {
			e = name + "=" + strings.ReplaceAll(value, "{{", `{{"{{"}}`) // the node expands templates
		}
		c.Env = append(c.Env, e)
	}
	c.User, c.Dir = cmp.Or(req.User, c.User), cmp.Or(req.Workdir, c.Dir)
	c.OpenStdin, c.TTY = req.Interactive, req.TTY
	c.Healthcheck = &container.HealthConfig{Test: []string{"NONE"}}
	c.Hostname = "" // the engine would answer other containers with the task's address for that name
	return &c
}

func nameOf(variable string) string {
	name, _, _ := strings.Cut(variable, "=")
	return name
}
