package sim

import (
	"context"
	"net/http"
	"os"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/manager/identity"
)

const (
	// removeTimeout is how long an operator tries to remove the node of a lost machine. The remaining managers may be
	// too few to remove one. Then the machine comes back.
	removeTimeout = 20 * time.Second
	// requestTimeout is how long an unanswered request may take to have an effect, with all faults.
	requestTimeout = 90 * time.Second
)

// replaceMachine loses a machine for good: the node is demoted and removed while the machine is off. A new machine
// joins at its address as a new node.
func (w *world) replaceMachine(ctx context.Context, h *host, role identity.Role) {
	if !h.replacing.CompareAndSwap(false, true) {
		return // the machine is already being replaced
	}
	defer h.replacing.Store(false)
	h.withoutDaemon(func() {
		expelled := false
		h.withoutPower(func() { expelled = w.removeNode(ctx, h) })
		if !expelled {
			w.trace("%s comes back, because its node could not be removed", h)
			return
		}
		h.wipe(ctx)
		w.joinNewMachine(ctx, h, role)
	})
}

// removeNode demotes and removes the node of a machine that is off, and reports whether the node is gone.
func (w *world) removeNode(ctx context.Context, h *host) bool {
	begin, sent := time.Now(), false
	for ctx.Err() == nil {
		if l := w.leader(); l != nil {
			n := l.store.Snapshot().Node(h.id())
			var status int
			var answer []byte
			switch {
			case n == nil:
				w.trace("the node of %s is removed", h)
				return true
			case n.Spec.Role == swarm.NodeRoleManager:
				status, answer = w.changeNode(ctx, l.h, h, func(s *swarm.NodeSpec) { s.Role = swarm.NodeRoleWorker })
			case n.Role == swarm.NodeRoleWorker:
				status, answer = w.api(ctx, l.h, http.MethodDelete, "/nodes/"+h.id()+"?force=1", nil)
				sent = true
			}
			w.trace("remove %s at %s: %s", h, l.h, statusText(status, answer))
		}
		switch {
		case !sent && time.Since(begin) > removeTimeout:
			return false
		case time.Since(begin) > requestTimeout:
			w.violation("members: the node of %s cannot be removed", h)
			return false
		}
		_ = pause(ctx, 500*time.Millisecond)
	}
	return false
}

// wipe removes all data of the previous machine.
func (h *host) wipe(ctx context.Context) {
	h.forgetManager()
	for left := true; left && ctx.Err() == nil; _ = pause(ctx, 100*time.Millisecond) {
		left = false
		for _, c := range h.engine.Instances() {
			if c.Labels[engineclient.LabelTaskID] != "" {
				_ = h.engine.Remove(ctx, c.ID)
				left = true // check again until it is gone
			}
		}
	}
	h.mesh.reboot()
	store, err := identity.NewStore(identity.StoreConfig{Dir: h.state})
	if err == nil {
		err = os.RemoveAll(h.state)
	}
	if err == nil {
		err = os.Mkdir(h.state, 0o700)
	}
	if err != nil {
		h.w.violation("%s: %v", h, err)
	}
	h.creds = store
}

// joinNewMachine joins a machine without data to the cluster, with a join token, at any manager.
func (w *world) joinNewMachine(ctx context.Context, h *host, role identity.Role) {
	for begin := time.Now(); ctx.Err() == nil; _ = pause(ctx, time.Second) {
		if time.Since(begin) > requestTimeout {
			w.violation("members: the new machine of %s cannot join", h)
			return
		}
		l := w.leader()
		if l == nil {
			continue
		}
		tokens := l.store.Snapshot().Cluster().JoinTokens
		join := identity.JoinConfig{Token: tokens.Worker, Store: h.creds,
			Client:   identity.NewClient(identity.ClientConfig{Now: h.now, Dial: h.dial, DialTimeout: 2 * time.Second}),
			Attempts: 2}
		if role == identity.Manager {
			join.Token = tokens.Manager
		}
		var known []protocol.ManagerAddr
		for _, m := range l.store.Members() {
			join.Addrs = append(join.Addrs, m.Addr)
			known = append(known, protocol.ManagerAddr{Addr: m.Addr})
		}
		id, err := identity.Join(ctx, join)
		if err != nil {
			w.trace("%s cannot join yet: %v", h, err)
			continue
		}
		h.learnManagers(known)
		h.setID(id.NodeID)
		w.trace("%s has joined as a %s, node %s", h, id.Role, id.NodeID)
		return
	}
}
