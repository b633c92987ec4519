package dockercli

import (
	"context"
	"errors"
	"testing"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
)

// changingService is a daemon with one service, which changes once after it was read.
type changingService struct {
	client.APIClient
	service swarm.Service
	change  func(*swarm.Service)
	tasks   []swarm.Task
}

func (c *changingService) TaskList(context.Context, swarm.TaskListOptions) ([]swarm.Task, error) {
	return c.tasks, nil
}

func (c *changingService) ServiceInspectWithRaw(
	context.Context, string, swarm.ServiceInspectOptions,
) (swarm.Service, []byte, error) {
	read := c.service
	if c.change != nil {
		c.change(&c.service)
		c.service.Version.Index++
		c.change = nil
	}
	return read, nil, nil
}

func (c *changingService) ServiceUpdate(
	_ context.Context, _ string, version swarm.Version, spec swarm.ServiceSpec, _ swarm.ServiceUpdateOptions,
) (resp swarm.ServiceUpdateResponse, err error) {
	if version != c.service.Version {
		return resp, errors.New("rpc error: code = Unknown desc = update out of sequence")
	}
	c.service.Spec = spec
	return resp, nil
}

func TestEditedDomainsDoNotOverwriteNewerOnes(t *testing.T) {
	daemon := &changingService{service: swarm.Service{ID: "id"}}
	daemon.service.Spec.Labels = map[string]string{cluster.LabelDomain: "a.test,b.test"}
	r := &recordingClient{APIClient: daemon}
	r.domainFlags = domainFlags{edit: true, edited: []cluster.Domain{{Name: "a.test"}}}
	if err := forceUpdate(t.Context(), r, "web", t.Output()); err == nil ||
		daemon.service.Spec.TaskTemplate.ForceUpdate != 0 {
		t.Errorf("the service is updated: %v", err)
	}
}

func TestServiceChangesBetweenReadAndUpdate(t *testing.T) {
	state := func(state swarm.UpdateState) func(*swarm.Service) {
		return func(s *swarm.Service) { s.UpdateStatus = &swarm.UpdateStatus{State: state} }
	}
	for _, tc := range []struct {
		name    string
		change  func(*swarm.Service)
		updated bool
	}{
		{"the last update completes", state(swarm.UpdateStateCompleted), true},
		{"the last update fails", state(swarm.UpdateStatePaused), false},
		{"somebody adds a label", func(s *swarm.Service) { s.Spec.Labels = map[string]string{"a": "b"} }, false},
	} {
		daemon := &changingService{service: swarm.Service{ID: "id"}, change: tc.change}
		err := forceUpdate(t.Context(), &recordingClient{APIClient: daemon}, "web", t.Output())
		got := daemon.service.Spec.TaskTemplate.ForceUpdate == 1
		if got != tc.updated || advice.OutOfSequence(err) == got {
			t.Errorf("%s: updated = %t (%v), want %t", tc.name, got, err, tc.updated)
		}
	}
}

func TestRestartDoesNotGiveUpReplicaVolumes(t *testing.T) {
	for state, wantUpdates := range map[swarm.TaskState]uint64{swarm.TaskStatePending: 0, swarm.TaskStateShutdown: 1} {
		task := swarm.Task{Status: swarm.TaskStatus{State: state, Err: "waits for node vm2, which has its volume a: down"}}
		task.Labels = map[string]string{replicadata.LabelWritten: "/data"}
		daemon := &changingService{tasks: []swarm.Task{task}}
		err := forceUpdate(t.Context(), daemon, "web", t.Output())
		if got := daemon.service.Spec.TaskTemplate.ForceUpdate; got != wantUpdates || (err == nil) != (got == 1) {
			t.Errorf("with a %s task: %d updates, %v", state, got, err)
		}
	}
}
