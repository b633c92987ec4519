package objects

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/admission/specs"
)

// This file converts stored objects to the form that Docker's API returns. It hides internal data, and reproduces which
// fields Swarm leaves empty, so that existing clients work unchanged.

// ClientTask returns a task as clients see it. As in Swarm, a task has no container status before it has a
// container, and always one from its start on, if only an empty one.
func ClientTask(t *cluster.Task) swarm.Task {
	out := t.Task
	if t.OneOff != nil {
		out.Name, out.ServiceID, out.Slot = t.FullName(), t.Owner(), 0
	}
	out.Spec = specs.WithValidNameservers(out.Spec)
	out.Status.Message, _ = protocol.CutExposedPorts(out.Status.Message)
	out.NetworksAttachments = withIPv6Addresses(out.NetworksAttachments)
	if out.Labels == nil {
		out.Labels = map[string]string{}
	}
	if out.Spec.Runtime == swarm.RuntimeContainer {
		out.Spec.Runtime = "" // Docker shows the runtime in services only
	}
	switch status, early := out.Status.ContainerStatus, cluster.Before(out.Status.State, swarm.TaskStateStarting); {
	case early && status != nil && status.ContainerID == "":
		out.Status.ContainerStatus = nil
	case !early && status == nil && out.NodeID != "":
		out.Status.ContainerStatus = &swarm.ContainerStatus{}
	}
	return out
}

// ClientService returns a service as clients see it.
func ClientService(svc *cluster.Service) swarm.Service {
	out := svc.Service
	out.UpdateStatus = specs.ShownUpdateStatus(svc)
	out.Spec.TaskTemplate = specs.WithValidNameservers(out.Spec.TaskTemplate)
	if out.PreviousSpec != nil {
		out.PreviousSpec = new(*out.PreviousSpec)
		out.PreviousSpec.TaskTemplate = specs.WithValidNameservers(out.PreviousSpec.TaskTemplate)
	}
	if out.Spec.Labels == nil {
		out.Spec.Labels = map[string]string{}
	}
	if len(out.Endpoint.Ports)+len(out.Endpoint.VirtualIPs) == 0 {
		out.Endpoint.Spec = swarm.EndpointSpec{} // as Swarm does until ports or addresses are allocated
	}
	return out
}

// ClientSecret returns a secret as clients see it: without its data, which only tasks get.
func ClientSecret(o *cluster.Secret) swarm.Secret {
	out := o.Secret
	out.Spec.Data = nil
	if out.Spec.Labels == nil {
		out.Spec.Labels = map[string]string{}
	}
	return out
}

// ClientConfig returns a config as clients see it.
func ClientConfig(o *cluster.Config) swarm.Config {
	out := o.Config
	if out.Spec.Labels == nil {
		out.Spec.Labels = map[string]string{}
	}
	return out
}
