package node

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/node/health"
)

// hangTime is how long a pass of the leader's loop, or a change of the kernel's routes, may take before it counts as
// hanging.
const hangTime = 30 * time.Second

// localState returns the state of the node's membership, and why it is an error.
func (n *Node) localState() (swarm.LocalNodeState, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.local, n.failed
}

// healthChecks returns the liveness checks, which detect hangs. They fail only if restarting the daemon may help.
func (n *Node) healthChecks() []health.Check {
	checks := []health.Check{{Name: "daemon", Ask: func(context.Context) error { n.Info(); return nil }}}
	m := n.current()
	if m == nil {
		return checks
	}
	checks = append(checks, health.Check{Name: "agent", Ask: func(context.Context) error {
		if d := m.agent.Status().Routing.Working; d > hangTime {
			return fmt.Errorf("the kernel has not completed a change of the routing mesh for %s; "+
				"see 'dmesg', then restart this daemon ('miniswarm stop && miniswarm start')", d.Round(time.Second))
		}
		return nil
	}})
	lm := m.manager()
	if _, failed := n.localState(); lm == nil || failed != nil {
		return checks
	}
	leader := func(context.Context) error {
		if d := lm.manager.Dispatcher(); d != nil {
			d.Load() // returns unless the dispatcher hangs
		}
		if d := lm.manager.Passing(); d > hangTime {
			return fmt.Errorf("the leader's orchestrator has made no progress for %s; if this persists, "+
				"restart this daemon ('miniswarm stop && miniswarm start')", d.Round(time.Second))
		}
		return nil
	}
	return append(checks, health.Check{Name: "raft", Ask: lm.store.Responds}, health.Check{Name: "leader", Ask: leader})
}

// readyChecks returns the checks that the node does its work: it has a session with a leader, its routes are the
// cluster's, its engine responds, and a manager knows everything that was committed.
func (n *Node) readyChecks() []health.Check {
	m := n.current()
	checks := []health.Check{{Name: "swarm", Ask: func(context.Context) error {
		switch state, err := n.localState(); {
		case err != nil:
			return err
		case state != swarm.LocalNodeStateActive || m == nil:
			return fmt.Errorf("the state of this node is %s; run 'miniswarm doctor' on it", state)
		}
		return nil
	}}}
	if m == nil {
		return checks
	}
	checks = append(checks,
		health.Check{Name: "session", Ask: func(context.Context) error {
			if st := m.agent.Status(); st.Leader == "" {
				return errors.New("no contact with a leader" + since(st.Heard))
			}
			return nil
		}},
		health.Check{Name: "engine", Ask: func(ctx context.Context) error {
			if err := m.engine.Ping(ctx); err != nil {
				reason := strings.TrimPrefix(err.Error(), engineclient.ErrUnavailable.Error()+": ")
				return fmt.Errorf("the Docker Engine at %s is not responding: %s", n.cfg.Engine, reason)
			}
			return nil
		}})
	if m.mesh != nil {
		checks = append(checks, health.Check{Name: "data plane", Ask: func(context.Context) error {
			switch r := m.agent.Status().Routing; {
			case r.Err != nil:
				return r.Err
			case !r.Applied:
				return errors.New("this node has not updated its published ports and overlay networks yet")
			}
			return nil
		}})
	}
	if lm := m.manager(); lm != nil {
		checks = append(checks, health.Check{Name: "manager", Ask: lm.checkReady})
	}
	return checks
}

// checkReady returns an error while this manager does not know everything that was committed.
func (lm *localManager) checkReady(ctx context.Context) error {
	st := lm.store.Status()
	for _, m := range st.Members {
		if m.RaftID == st.RaftID && m.Learner {
			return errors.New("this manager is still copying the cluster's data")
		}
	}
	_, err := lm.store.Read(ctx)
	return err
}

// since formats the time of the latest contact, which may never have happened.
func since(t time.Time) string {
	if t.IsZero() {
		return " since the daemon started"
	}
	return fmt.Sprintf(" since %s (%s)", t.UTC().Format(time.RFC3339), time.Since(t).Round(time.Second))
}
