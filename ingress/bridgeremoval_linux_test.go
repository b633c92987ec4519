package ingress

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/ingress/plan"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

// slowRemovals is a host whose Run is active, and whose engine removes a network only when the test responds.
type slowRemovals struct {
	*host
	asked    atomic.Int32
	response chan error
}

func newSlowRemovals(h *host) *slowRemovals {
	s := &slowRemovals{host: h, response: make(chan error)}
	h.engine.removing = func(ctx context.Context) error {
		s.asked.Add(1)
		select {
		case err := <-s.response:
			return err
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	h.stop = h.background(h.mesh.Run)
	wait.For(h.t, "the start of Run", func() bool {
		h.mesh.mu.Lock()
		defer h.mesh.mu.Unlock()
		return h.mesh.removal.running
	})
	return s
}

// apply applies the cluster's state with only these networks. An Apply that waits for the engine ends with its context.
func (s *slowRemovals) apply(networks ...string) error {
	ctx, cancel := context.WithTimeout(s.t.Context(), 30*time.Second)
	defer cancel()
	in := s.c.input(s.host)
	in.Networks = slices.DeleteFunc(in.Networks, func(n plan.Network) bool { return !slices.Contains(networks, n.ID) })
	return s.do(func() error { return s.mesh.Apply(ctx, in) })
}

// beginRemoval returns once the engine is removing one of the networks that are not kept.
func (s *slowRemovals) beginRemoval(kept ...string) {
	s.t.Helper()
	if err := s.apply(kept...); !Waiting(err) {
		s.t.Fatalf("got %v, want a network that waits for its removal", err)
	}
	wait.For(s.t, "the request to the engine", func() bool { return s.asked.Load() > 0 })
}

func (s *slowRemovals) hasBack() bool {
	s.engine.mu.Lock()
	defer s.engine.mu.Unlock()
	_, ok := s.engine.made[backID]
	return ok
}

func TestRoutesChangeWhileTheEngineRemovesANetwork(t *testing.T) {
	c := newCluster(t, options{hosts: 2, verifyInterval: time.Hour})
	client := c.plug("client", addr("192.0.2.100"))
	all := c.replicas(ingressID, 2, 2)
	s := newSlowRemovals(c.hosts[0])
	s.beginRemoval(ingressID)

	c.ports[0].Backends = []plan.Backend{all[1].task}
	if err := s.apply(ingressID); !RoutesApplied(err) {
		t.Fatalf("the routes are not applied: %v", err)
	}
	even(t, client.countResponses("tcp", s.at(80), "192.0.2.100", 4), all[1:], 4)

	refusal := errors.New("the engine refuses")
	s.response <- refusal
	wait.For(t, "the engine's error", func() bool { return errors.Is(s.apply(ingressID), refusal) })
	close(s.response)
	wait.For(t, "an Apply without an error", func() bool { return s.apply(ingressID) == nil })
	if s.hasBack() {
		t.Error("Apply has succeeded, but the engine still has the network")
	}
}

func TestNetworkThatReturnsDuringItsRemovalIsMadeAgain(t *testing.T) {
	c := newCluster(t, options{hosts: 2, verifyInterval: time.Hour})
	server := c.replicas(ingressID, 2)[0]
	s := newSlowRemovals(c.hosts[0])
	s.beginRemoval(ingressID)

	if err := s.apply(ingressID, backID); !Waiting(err) {
		t.Fatalf("got %v, want an error that makes the caller try again", err)
	}
	close(s.response)
	wait.For(t, "an Apply without an error", func() bool { return s.apply(ingressID, backID) == nil })
	if name, _, err := c.container(1, backID).get("tcp", server.back.String()+":8000"); name != server.name {
		t.Errorf("a request on the network reached %q, want %s: %v", name, server.name, err)
	}
}

func TestNetworkThatReturnsBeforeItsTurnIsKept(t *testing.T) {
	c := newCluster(t, options{hosts: 1, verifyInterval: time.Hour})
	c.apply()
	s := newSlowRemovals(c.hosts[0])
	s.beginRemoval()

	if err := s.apply(ingressID, backID); !Waiting(err) {
		t.Fatalf("got %v, want an error that makes the caller try again", err)
	}
	close(s.response)
	wait.For(t, "an Apply without an error", func() bool { return s.apply(ingressID, backID) == nil })
	if n := s.asked.Load(); n != 1 {
		t.Errorf("the engine has removed %d networks, want only the one that it had begun with", n)
	}
}

func TestEngineThatHangsInARemovalIsNotAskedAgain(t *testing.T) {
	c := newCluster(t, options{hosts: 1, verifyInterval: time.Hour})
	c.apply()
	s := newSlowRemovals(c.hosts[0])
	s.beginRemoval(ingressID)

	s.response <- context.DeadlineExceeded
	close(s.response)
	wait.For(t, "the timeout", func() bool { return errors.Is(s.apply(ingressID), context.DeadlineExceeded) })
	s.mesh.removalRound(t.Context())
	if !s.hasBack() {
		t.Fatal("the engine was asked again before it had responded to List")
	}
	wait.For(t, "a Verify without an error", func() bool {
		return s.do(func() error { _, err := s.mesh.Verify(t.Context()); return err }) == nil
	})
	if s.hasBack() {
		t.Error("Verify has succeeded, but the engine still has the network")
	}
}
