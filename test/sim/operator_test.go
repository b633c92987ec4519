package sim

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"time"

	dockernetwork "github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
)

// operator deploys, changes and removes services, and drains nodes. No other client does this, so the operator knows
// the expected state.
type operator struct {
	w        *world
	rand     *rand.Rand
	services [5]expectedService
	acked    int
	ops      int
}

// expectedService is what the operator knows about a service.
type expectedService struct {
	acknowledged serviceState
	// possible are the states that unanswered requests may still lead to.
	possible []serviceState
}

type serviceState struct {
	exists      bool
	replicas    uint64
	image       string
	forceUpdate uint64
}

const overlay = "net-0"

func (o *operator) run(ctx context.Context) {
	for ctx.Err() == nil { // the network of some services
		req := dockernetwork.CreateRequest{Name: overlay, CreateOptions: dockernetwork.CreateOptions{Driver: "overlay"}}
		if status, _ := o.w.api(ctx, o.w.pickManager(o.rand), http.MethodPost, "/networks/create",
			req); status == http.StatusCreated || status == http.StatusConflict {
			break
		}
		_ = pause(ctx, 500*time.Millisecond)
	}
	for ctx.Err() == nil {
		h := o.w.pickManager(o.rand)
		i := o.rand.IntN(len(o.services))
		switch k := o.rand.IntN(12); {
		case k == 0:
			o.changeAvailability(ctx, h)
		case k == 1 && o.services[i].acknowledged.exists:
			o.remove(ctx, h, i)
		case k < 5 && o.services[i].acknowledged.exists:
			o.change(ctx, h, i, func(s *swarm.ServiceSpec, want *serviceState) {
				n := uint64(o.rand.IntN(7))
				if s.Mode.Replicated != nil {
					s.Mode.Replicated.Replicas, want.replicas = &n, n
				}
			})
		case k < 8 && o.services[i].acknowledged.exists:
			o.change(ctx, h, i, func(s *swarm.ServiceSpec, want *serviceState) {
				want.image = fmt.Sprint("app:", 1+o.rand.IntN(3))
				if o.rand.IntN(8) == 0 {
					want.image = failingImage
				}
				if s.Mode.ReplicatedJob != nil {
					want.image = completingImage
				}
				s.TaskTemplate.ContainerSpec.Image = want.image
			})
		case k < 9 && o.services[i].acknowledged.exists:
			o.change(ctx, h, i, func(s *swarm.ServiceSpec, want *serviceState) {
				want.forceUpdate++
				s.TaskTemplate.ForceUpdate++
			})
		default:
			o.create(ctx, h, i)
		}
		_ = pause(ctx, time.Duration(200+o.rand.IntN(2500))*time.Millisecond)
	}
}

// Names have a dash and ids do not, so that a name without an object is never taken for the prefix of an id.
func serviceName(i int) string { return fmt.Sprint("svc-", i) }
func configName(i int) string  { return fmt.Sprint("conf-", i) }

func (o *operator) create(ctx context.Context, h *host, i int) {
	n := uint64(1 + o.rand.IntN(4))
	want := serviceState{exists: true, replicas: n, image: fmt.Sprint("app:", 1+o.rand.IntN(3))}
	delay := time.Second
	s := swarm.ServiceSpec{Annotations: swarm.Annotations{Name: serviceName(i), Labels: o.w.groupLabels(i)}}
	s.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: want.image}
	s.TaskTemplate.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionAny, Delay: &delay}
	s.UpdateConfig = &swarm.UpdateConfig{Parallelism: uint64(o.rand.IntN(3)), Monitor: 2 * time.Second,
		Order: swarm.UpdateOrderStopFirst, FailureAction: swarm.UpdateFailureActionPause}
	if o.rand.IntN(3) == 0 {
		s.UpdateConfig.FailureAction = swarm.UpdateFailureActionRollback
	}
	if i == 3 {
		s.UpdateConfig.Order = swarm.UpdateOrderStartFirst
	}
	switch {
	case i == 2 && o.rand.IntN(2) == 0:
		s.Mode.Global, want.replicas = &swarm.GlobalService{}, 0
	case i == 4:
		s.Mode.ReplicatedJob, want.replicas = &swarm.ReplicatedJob{TotalCompletions: &n}, 0
		s.UpdateConfig, want.image = nil, completingImage
		s.TaskTemplate.ContainerSpec.Image = completingImage
		s.TaskTemplate.RestartPolicy.Condition = swarm.RestartPolicyConditionOnFailure
	default:
		s.Mode.Replicated = &swarm.ReplicatedService{Replicas: &n}
	}
	if i == 1 || i == 2 {
		s.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{{Target: overlay}}
	}
	if i < 2 {
		s.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{{Protocol: swarm.PortConfigProtocolTCP,
			TargetPort: 80, PublishedPort: uint32(8000 + i), PublishMode: swarm.PortConfigPublishModeIngress}}}
	}
	o.request(ctx, h, i, want, http.MethodPost, "/services/create", s)
}

func (o *operator) remove(ctx context.Context, h *host, i int) {
	// By id: a delayed request must not remove a later service with the same name.
	if svc := o.inspect(ctx, h, i); svc != nil {
		o.request(ctx, h, i, serviceState{}, http.MethodDelete, "/services/"+svc.ID, nil)
	}
}

func (o *operator) inspect(ctx context.Context, h *host, i int) *swarm.Service {
	status, answer := o.w.api(ctx, h, http.MethodGet, "/services/"+serviceName(i), nil)
	if status != http.StatusOK {
		return nil
	}
	var svc swarm.Service
	if err := json.Unmarshal(answer, &svc); err != nil {
		o.w.violation("inspect %s: %v", serviceName(i), err)
		return nil
	}
	return &svc
}

func (o *operator) change(ctx context.Context, h *host, i int, edit func(*swarm.ServiceSpec, *serviceState)) {
	svc := o.inspect(ctx, h, i)
	if svc == nil {
		return
	}
	want := specOf(svc.Spec)
	edit(&svc.Spec, &want)
	o.request(ctx, h, i, want, http.MethodPost, fmt.Sprintf("/services/%s/update?version=%d", svc.ID,
		svc.Version.Index), svc.Spec)
}

func specOf(s swarm.ServiceSpec) serviceState {
	out := serviceState{exists: true, image: s.TaskTemplate.ContainerSpec.Image, forceUpdate: s.TaskTemplate.ForceUpdate}
	if s.Mode.Replicated != nil {
		out.replicas = *s.Mode.Replicated.Replicas
	}
	return out
}

// request sends a request that should bring a service to the state want.
func (o *operator) request(ctx context.Context, h *host, i int, want serviceState, method, path string, body any) {
	o.ops++
	status, answer := o.w.api(ctx, h, method, path, body)
	b := &o.services[i]
	switch {
	case status == noAnswer:
		b.possible = append(b.possible, want)
	case status >= 200 && status < 300:
		b.acknowledged = want
		o.acked++
	case status == http.StatusNotFound && method == http.MethodDelete:
		b.acknowledged = serviceState{} // an unanswered removal took effect
	case status == http.StatusConflict:
		if !b.acknowledged.exists && len(b.possible) == 0 {
			o.w.violation("create %s: it already exists, but was never created: %s", serviceName(i), answer)
		}
		if svc := o.inspect(ctx, h, i); svc != nil {
			b.acknowledged = specOf(svc.Spec)
		}
	}
	o.w.trace("%s %s to %+v at %s: %s", method, path, want, h, statusText(status, answer))
}

func statusText(status int, answer []byte) string {
	switch {
	case status == notSent:
		return "not sent"
	case status == noAnswer:
		return "no answer"
	case status < 300:
		return "done"
	}
	return fmt.Sprintf("%d %s", status, strings.TrimSpace(string(answer)))
}

// changeAvailability sets a worker to active, drain or pause.
func (o *operator) changeAvailability(ctx context.Context, h *host) {
	n := o.w.hosts[o.w.managers+o.rand.IntN(2)]
	to := []swarm.NodeAvailability{swarm.NodeAvailabilityActive, swarm.NodeAvailabilityDrain,
		swarm.NodeAvailabilityPause}[o.rand.IntN(3)]
	o.w.trace("node %s to %s at %s: %s", n, to, h, o.setAvailability(ctx, h, n, to))
}

func (o *operator) setAvailability(ctx context.Context, h, n *host, to swarm.NodeAvailability) string {
	return statusText(o.w.changeNode(ctx, h, n, func(s *swarm.NodeSpec) { s.Availability = to }))
}

// changeNode changes the spec of a node as the command line does: it reads the node first.
func (w *world) changeNode(ctx context.Context, at, n *host, edit func(*swarm.NodeSpec)) (status int, answer []byte) {
	if status, answer = w.api(ctx, at, http.MethodGet, "/nodes/"+n.id(), nil); status != http.StatusOK {
		return status, answer
	}
	var node swarm.Node
	if err := json.Unmarshal(answer, &node); err != nil {
		w.violation("inspect %s: %v", n, err)
		return noAnswer, nil
	}
	edit(&node.Spec)
	return w.api(ctx, at, http.MethodPost, fmt.Sprintf("/nodes/%s/update?version=%d", node.ID, node.Version.Index),
		node.Spec)
}
