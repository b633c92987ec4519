package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/agent/docker"
	"github.com/miniswarm/miniswarm/agent/docker/fake"
	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/ingress"
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
)

// attaching makes the leader attach every container to network n1 with address 10.0.1.9. task returns the last
// attachment task.
func (w *world) attaching() (seen func() *cluster.Task) {
	front := &cluster.Network{}
	front.ID, front.Spec.Name, front.VNI = "n1", "front", 4097
	me := &cluster.Node{Attachments: map[string]string{"n1": "10.0.1.4/24"}, DataAddr: "192.0.2.1"}
	me.ID = nodeID
	var task *cluster.Task
	w.manager("a").set(func() {
		w.manager("a").attach = func(req protocol.AttachRequest) (int, string) {
			if req.Network != "front" {
				return http.StatusForbidden, `{"message":"network ` + req.Network + ` not manually attachable"}`
			}
			t := &cluster.Task{}
			t.ID, t.NodeID, t.DesiredState = req.ID, nodeID, swarm.TaskStateRunning
			t.Spec.NetworkAttachmentSpec = &swarm.NetworkAttachmentSpec{}
			t.NetworksAttachments = []swarm.NetworkAttachment{
				{Network: front.Network, Addresses: []string{"10.0.1.9/24"}},
			}
			t.Status.State = swarm.TaskStateAssigned
			w.mu.Lock()
			task = t
			w.mu.Unlock()
			go w.manager("a").
				tell(protocol.Assignments{Node: me, Tasks: []*cluster.Task{t}, Networks: []*cluster.Network{front}})
			return http.StatusNoContent, ""
		}
	})
	return func() *cluster.Task {
		w.mu.Lock()
		defer w.mu.Unlock()
		return task
	}
}

// createContainer creates a container on the engine's network, as docker run does.
func (w *world) createContainer(t *testing.T, at *Attached) string {
	t.Helper()
	w.engine.SetImage("app", fake.Program{})
	id, err := w.engine.Create(
		t.Context(),
		&engineclient.Container{Name: "mine", Config: container.Config{Image: "app"}, Networks: []engineclient.Connection{
			{
				Network: at.Network,
				Endpoint: network.EndpointSettings{
					IPAMConfig: &network.EndpointIPAMConfig{IPv4Address: at.Address.String()},
				},
			}}},
	)
	if err != nil {
		t.Fatal(err)
	}
	return id
}

func (w *world) stateOf(id string) swarm.TaskState { return w.manager("a").heard().state[id].State }

func TestAttach(t *testing.T) {
	withWorld(t, func(w *world) {
		t := w.T
		w.manager("a").complete()
		task := w.attaching()
		_, err := w.agent.Attach(t.Context(), protocol.AttachRequest{Network: "back"})
		if refused, ok := errors.AsType[*AttachError](err); !ok || refused.Status != http.StatusForbidden {
			t.Errorf("back: %v", err)
		}
		at, err := w.agent.Attach(t.Context(), protocol.AttachRequest{Network: "front"})
		if err != nil {
			t.Fatal(err)
		}
		if at.Network != "front" || at.Address != netip.MustParseAddr("10.0.1.9") {
			t.Errorf("a place of %+v", at)
		}
		// While the container is being created, the attachment stays.
		for range 10 {
			w.settle()
		}
		id := w.createContainer(t, at)
		at.Done()
		w.settle()
		if s := w.stateOf(task().ID); s != swarm.TaskStateRunning {
			t.Errorf("with its container the attachment is %s", s)
		}
		// A stopped container keeps its attachment, also when the agent restarts.
		if err := w.engine.Start(t.Context(), id); err != nil {
			t.Fatal(err)
		}
		if err := w.engine.Stop(t.Context(), id, nil); err != nil {
			t.Fatal(err)
		}
		w.stop()
		w.start()
		for range 10 {
			w.settle()
		}
		if s := w.stateOf(task().ID); s != swarm.TaskStateRunning {
			t.Errorf("after a restart of the agent the attachment is %s", s)
		}
		if err := w.engine.Remove(t.Context(), id); err != nil {
			t.Fatal(err)
		}
		w.settle()
		if s := w.stateOf(task().ID); s != swarm.TaskStateComplete {
			t.Errorf("without its container the attachment is %s", s)
		}
	})
}

// An attachment is removed if its container was never created, and if the container was removed while the agent did
// not run.
func TestAttachmentWithoutContainerIsRemoved(t *testing.T) {
	withWorld(t, func(w *world) {
		t := w.T
		w.manager("a").complete()
		task := w.attaching()
		at, err := w.agent.Attach(t.Context(), protocol.AttachRequest{Network: "front"})
		if err != nil {
			t.Fatal(err)
		}
		at.Done()
		for range 6 {
			w.settle() // the first seconds of an agent's life
		}
		if s := w.stateOf(task().ID); s != swarm.TaskStateComplete {
			t.Errorf("an attachment that was never used is %s", s)
		}
		if at, err = w.agent.Attach(t.Context(), protocol.AttachRequest{Network: "front"}); err != nil {
			t.Fatal(err)
		}
		id := w.createContainer(t, at)
		at.Done()
		w.settle()
		w.stop()
		if err := w.engine.Remove(t.Context(), id); err != nil {
			t.Fatal(err)
		}
		w.start()
		if s := w.stateOf(task().ID); s != swarm.TaskStateRunning {
			t.Errorf("a container is missed before the engine can have made it: %s", s)
		}
		for range 6 {
			w.settle()
		}
		if s := w.stateOf(task().ID); s != swarm.TaskStateComplete {
			t.Errorf("an attachment whose container went unseen is %s", s)
		}
	})
}

// The data plane is about to remove the network of the last attachment when the next container is attached, for
// example because 'docker run' has pulled an image in between. The network must stay.
func TestNetworkOfANewAttachmentIsNotRemoved(t *testing.T) {
	withWorld(t, func(w *world) {
		t := w.T
		w.manager("a").complete()
		task := w.attaching()
		parts := func() int {
			t.Helper()
			list, err := w.engine.Networks(t.Context(), engineclient.LabelNetworkID, "n1")
			if err != nil {
				t.Fatal(err)
			}
			return len(list)
		}
		at, err := w.agent.Attach(t.Context(), protocol.AttachRequest{Network: "front"})
		if err != nil {
			t.Fatal(err)
		}
		at.Done() // no container is created
		for range 6 {
			w.settle()
		}
		first := task().ID
		w.manager("a").assign(protocol.Assignments{RemoveTasks: []string{first}, RemoveNetworks: []string{"n1"}})
		w.settle()
		if at, err = w.agent.Attach(t.Context(), protocol.AttachRequest{Network: "front"}); err != nil {
			t.Fatal(err)
		}
		// The data plane applies an old table without the network.
		old := ingress.BridgeNetwork{ID: "n1", Name: "front"}
		if err := w.agent.networks.Remove(t.Context(), old); !ingress.Waiting(err) || parts() != 1 {
			t.Errorf("%d networks with a container being made: %v", parts(), err)
		}
		id := w.createContainer(t, at)
		at.Done()
		w.settle()
		if err := w.agent.networks.Remove(t.Context(), old); !ingress.Waiting(err) || parts() != 1 {
			t.Errorf("%d networks with a container that was not started: %v", parts(), err)
		}
		if err := w.engine.Start(t.Context(), id); err != nil {
			t.Error(err)
		}
		if err := w.engine.Remove(t.Context(), id); err != nil {
			t.Fatal(err)
		}
		w.settle()
		w.manager("a").assign(protocol.Assignments{RemoveTasks: []string{task().ID}, RemoveNetworks: []string{"n1"}})
		w.settle()
		if err := w.agent.networks.Remove(t.Context(), old); err != nil || parts() != 0 {
			t.Errorf("%d networks without containers are left: %v", parts(), err)
		}
	})
}

// A container that was connected directly on the engine prevents this node from making the network with its new
// addresses. The error must name that container, and not blame the managers.
func TestErrorNamesTheContainerThatBlocksANetwork(t *testing.T) {
	withWorld(t, func(w *world) {
		t := w.T
		w.manager("a").complete()
		task := w.attaching()
		before := swarm.Network{ID: "n1"}
		before.Spec.Name = "front"
		name, err := w.agent.networks.Make(t.Context(), docker.Bridge(before, netip.MustParsePrefix("10.0.1.3/24")))
		if err != nil {
			t.Fatal(err)
		}
		w.engine.SetImage("app", fake.Program{})
		stranger, err := w.engine.Create(t.Context(), &engineclient.Container{
			Name:     "stranger",
			Config:   container.Config{Image: "app"},
			Networks: []engineclient.Connection{{Network: name}},
		})
		if err != nil {
			t.Fatal(err)
		}
		if err := w.engine.Start(t.Context(), stranger); err != nil {
			t.Fatal(err)
		}
		_, err = w.agent.Attach(t.Context(), protocol.AttachRequest{Network: "front"})
		if err == nil ||
			!strings.Contains(err.Error(),
				"containers still use the old network; on this node, run 'docker network disconnect front stranger'") ||
			strings.Contains(err.Error(), "manager") || strings.Contains(err.Error(), "attaching to network failed") ||
			errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the error is %v", err)
		}
		if st := w.manager("a").heard().state[task().ID]; !strings.Contains(st.Err, "disconnect front stranger") {
			t.Errorf("the task says: %s", st.Err)
		}
		if err := w.engine.Remove(t.Context(), stranger); err != nil {
			t.Fatal(err)
		}
		at, err := w.agent.Attach(t.Context(), protocol.AttachRequest{Network: "front"})
		if err != nil {
			t.Fatal(err)
		}
		at.Done()
	})
}

// When the managers remove an attachment, its address may be given to another container.
func TestRemovedAttachmentDisconnectsItsContainer(t *testing.T) {
	withWorld(t, func(w *world) {
		t := w.T
		w.manager("a").complete()
		task := w.attaching()
		at, err := w.agent.Attach(t.Context(), protocol.AttachRequest{Network: "front"})
		if err != nil {
			t.Fatal(err)
		}
		w.createContainer(t, at)
		at.Done()
		w.settle()
		w.manager("a").assign(protocol.Assignments{RemoveTasks: []string{task().ID}})
		if all, err := w.engine.Endpoints(t.Context()); err != nil || len(all) != 0 {
			t.Errorf("the container is still on %v, %v", all, err)
		}
		if _, err := w.engine.Inspect(t.Context(), "mine"); err != nil {
			t.Errorf("the container itself: %v", err)
		}
	})
}

// refusing is an engine that fails to disconnect containers.
type refusing struct {
	*fake.Engine
	times int
}

func (r *refusing) Disconnect(ctx context.Context, network, containerID string) error {
	if r.times--; r.times >= 0 {
		return errors.New("disconnect failed")
	}
	return r.Engine.Disconnect(ctx, network, containerID)
}

// An attachment ends only after its container was disconnected from the address. After that, the next container with
// the address must not be disconnected.
func TestAttachmentEndsAfterItsContainerIsDisconnected(t *testing.T) {
	engine := &refusing{fake.New(), 1}
	engine.SetImage("app", fake.Program{})
	if _, err := engine.CreateNetwork(t.Context(), "front",
		network.CreateOptions{Labels: map[string]string{engineclient.LabelNetworkID: "n1"}}); err != nil {
		t.Fatal(err)
	}
	create := func(name string) {
		t.Helper()
		_, err := engine.Create(
			t.Context(),
			&engineclient.Container{Name: name, Config: container.Config{Image: "app"}, Networks: []engineclient.Connection{
				{
					Network: "front",
					Endpoint: network.EndpointSettings{
						IPAMConfig: &network.EndpointIPAMConfig{IPv4Address: "10.0.1.9"},
					},
				}}},
		)
		if err != nil {
			t.Fatal(err)
		}
	}
	holders := func() int {
		t.Helper()
		all, err := engine.Endpoints(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return len(all)
	}
	front := &cluster.Network{}
	front.ID = "n1"
	task := &cluster.Task{}
	task.NetworksAttachments = []swarm.NetworkAttachment{{Network: front.Network, Addresses: []string{"10.0.1.9/24"}}}
	task.Status.State, task.DesiredState = swarm.TaskStateRunning, swarm.TaskStateRunning
	a := &attachmentTask{
		all:  newAttachedContainers(engine, nil, nil, pacing.NewSignal(), slog.New(slog.DiscardHandler)),
		task: task,
	}
	create("mine")
	r := newRunner(task, task.Status, a, slog.New(slog.DiscardHandler), func(*cluster.Task, protocol.TaskStatus) {})
	r.remove()
	if !r.run(t.Context()) || holders() != 0 {
		t.Errorf("the task is gone, and %d containers have its address", holders())
	}
	create("next")
	if err := a.Remove(t.Context()); err != nil || holders() != 1 {
		t.Errorf("who had the address next is gone: %v", err)
	}
}

// If the managers have responded and the node's own wait ends, the error must not look like a timeout of the managers.
func TestAttachTimeoutNamesThisNode(t *testing.T) {
	withWorld(t, func(w *world) {
		t := w.T
		w.manager("a").complete()
		w.manager("a").set(func() {
			w.manager("a").attach = func(protocol.AttachRequest) (int, string) { return http.StatusNoContent, "" }
		})
		w.settle()
		_, err := w.agent.Attach(t.Context(), protocol.AttachRequest{Network: "front"})
		if err == nil || errors.Is(err, context.DeadlineExceeded) ||
			!strings.HasSuffix(err.Error(), "this node did not get the network ready in time") {
			t.Errorf("the error is %v", err)
		}
	})
}

// The managers may remove an attachment before the node has prepared it.
func TestAttachFailsWhenTheAttachmentIsRemoved(t *testing.T) {
	withWorld(t, func(w *world) {
		t := w.T
		w.manager("a").complete()
		task := w.attaching()
		release := w.engine.Hang()
		failed := make(chan error, 1)
		began := time.Now()
		go func() {
			_, err := w.agent.Attach(t.Context(), protocol.AttachRequest{Network: "front"})
			failed <- err
		}()
		w.settle()
		w.manager("a").assign(protocol.Assignments{RemoveTasks: []string{task().ID}})
		if err := <-failed; !errors.Is(err, errAttachmentRemoved) || time.Since(began) > attachLimit/2 {
			t.Errorf("after %s: %v", time.Since(began), err)
		}
		release()
	})
}

// counting is an engine that counts the calls of Endpoints.
type counting struct {
	*fake.Engine
	asked atomic.Int64
}

func (c *counting) Endpoints(ctx context.Context) ([]engineclient.Endpoint, error) {
	c.asked.Add(1)
	return c.Engine.Endpoints(ctx)
}

// One event makes all attachments check their containers, but the engine is asked once.
func TestAttachmentsShareOneResponseOfTheEngine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		engine := &counting{Engine: fake.New()}
		engine.SetImage("app", fake.Program{})
		if _, err := engine.CreateNetwork(t.Context(), "front",
			network.CreateOptions{Labels: map[string]string{engineclient.LabelNetworkID: "n1"}}); err != nil {
			t.Fatal(err)
		}
		front := &cluster.Network{}
		front.ID = "n1"
		all := newAttachedContainers(engine, nil, nil, pacing.NewSignal(), slog.New(slog.DiscardHandler))
		ctx, cancel := context.WithCancel(t.Context())
		var g errgroup.Group
		g.Go(func() error { return all.run(ctx) })
		const n = 20
		ids := make([]string, n)
		ended := make(chan int, n)
		for i := range n {
			addr := fmt.Sprintf("10.0.1.%d", 10+i)
			id, err := engine.Create(t.Context(), &engineclient.Container{
				Name:   fmt.Sprint("c", i),
				Config: container.Config{Image: "app"},
				Networks: []engineclient.Connection{
					{
						Network: "front",
						Endpoint: network.EndpointSettings{
							IPAMConfig: &network.EndpointIPAMConfig{IPv4Address: addr},
						},
					}},
			})
			if err != nil {
				t.Fatal(err)
			}
			ids[i] = id
			task := &cluster.Task{}
			task.NetworksAttachments = []swarm.NetworkAttachment{
				{Network: front.Network, Addresses: []string{addr + "/24"}},
			}
			g.Go(func() error {
				defer func() { ended <- i }()
				return (&attachmentTask{all: all, task: task}).Wait(ctx)
			})
		}
		time.Sleep(2 * startupGrace)
		synctest.Wait()
		before := engine.asked.Load()
		if err := engine.Remove(t.Context(), ids[7]); err != nil {
			t.Fatal(err)
		}
		if gone := <-ended; gone != 7 {
			t.Errorf("container 7 was removed, and %d is missed", gone)
		}
		synctest.Wait()
		if asked := engine.asked.Load() - before; asked > 3 { // it disconnects, it is destroyed
			t.Errorf("the engine was asked %d times", asked)
		}
		cancel()
		_ = g.Wait()
	})
}

func TestNoLeaderAdvisesOnce(t *testing.T) {
	for _, cause := range []string{"connection refused", "no leader; run 'miniswarm doctor' on a manager"} {
		if err := noLeaderError(errors.New(cause)); strings.Count(err.Error(), "miniswarm doctor") != 1 {
			t.Error(err)
		}
	}
}
