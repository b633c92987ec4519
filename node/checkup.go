package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/api/types/system"

	"github.com/miniswarm/miniswarm/agent"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/health/timedcheck"
	"github.com/miniswarm/miniswarm/node/doctor"
	"github.com/miniswarm/miniswarm/node/internal/checkup"
)

// This file runs the checks of 'miniswarm doctor' on one node. Each yields findings: Good, Bad (a warning) or Broken (a
// failure). The membership is what runs while the machine is in a cluster, the session is the agent's connection to the
// leader, and leftovers are the containers and rules of an earlier membership.

// connectTimeout is how long a check waits for a TCP connection to a manager. The kernel accepts one even if the daemon
// is slow.
const connectTimeout = 5 * time.Second

// Machine returns what package doctor can check with a configuration and no daemon.
func Machine(cfg Config) doctor.Machine {
	return doctor.Machine{
		StateDir:   cfg.StateDir,
		DataPlane:  cfg.DataPlane,
		EngineHost: cfg.Engine,
		Leftovers:  func(ctx context.Context) []problems.Finding { return checkUnjoined(ctx, cfg, hintWithoutDaemon) },
		Engine: func(ctx context.Context) (system.Info, error) {
			engine, err := engineclient.Open(cfg.Engine)
			if err != nil {
				return system.Info{}, err
			}
			defer engine.Close()
			return engine.Info(ctx)
		},
	}
}

// checkup runs all checks of this node for 'miniswarm doctor'.
func (n *Node) checkup(ctx context.Context) problems.Report {
	host, _ := os.Hostname()
	r := problems.Report{Hostname: host, Version: n.cfg.Version, Time: time.Now()}
	state, failed := n.localState()
	m := n.current()
	machine := Machine(n.cfg)
	switch {
	case state == swarm.LocalNodeStateInactive:
		machine.Leftovers = func(ctx context.Context) []problems.Finding { return checkUnjoined(ctx, n.cfg, hintByLeaving) }
	case m != nil && failed == nil && state != swarm.LocalNodeStateLocked:
		machine.Leftovers = func(ctx context.Context) []problems.Finding {
			return append(m.checkLeftovers(ctx), m.checkStrayContainers(ctx)...)
		}
	default:
		machine.Leftovers = nil
	}
	// The checks run concurrently, so that one that hangs does not use up the time of the others.
	ofMachine := machine.Start(ctx)
	socket := timedcheck.Start(ctx, timedcheck.ResponseLimit, timedcheck.Check{Name: "socket", Run: n.holders.Check})
	r.Findings = []problems.Finding{checkState(state, failed, m)}
	if m != nil {
		r.NodeID, r.Role = m.nodeID, string(swarm.NodeRoleWorker)
		if m.manager() != nil || m.lostLog.Load() || state == swarm.LocalNodeStateLocked {
			r.Role = string(swarm.NodeRoleManager)
		}
		boot := timedcheck.Start(ctx, timedcheck.NodeLimit, timedcheck.Check{
			Name: "boot", Run: func(ctx context.Context) []problems.Finding { return checkup.Boot(ctx, n.cfg.Engine) },
		})
		r.Findings = slices.Concat(r.Findings, m.checkup(ctx, state, failed), boot())
	}
	r.Findings = slices.Concat(ofMachine(), r.Findings, socket())
	problems.Sort(r.Findings)
	return r
}

// checkState checks the membership as a whole. m is nil while there is none.
func checkState(state swarm.LocalNodeState, failed error, m *membership) problems.Finding {
	const check = "swarm"
	removed, isRemoved := errors.AsType[*agent.RemovedError](failed)
	switch {
	case isRemoved && m != nil:
		return problems.Fail(check, fmt.Sprintf("1. Run 'miniswarm leave --force' here. "+
			"2. To join again, run 'miniswarm token worker' (or 'token manager') on a manager. "+
			"3. Run 'miniswarm join --token TOKEN %s' here.",
			m.otherManagerAddr()),
			"%s; %s", removed.Reason, cleanUpResult(failed))
	case failed != nil:
		return problems.Fail(check, "Fix the cause named above; docs/troubleshooting.md has help for some errors. "+
			"Containers keep running. The daemon retries automatically, but needs a restart to read changed settings.",
			"this node is not working in its cluster: %v", failed)
	case state == swarm.LocalNodeStateLocked:
		return problems.Fail(check, "Run 'miniswarm unlock' here with the key that you saved; "+
			"'miniswarm unlock-key' on an unlocked manager shows it too. "+
			"If the key was changed while this manager was off, it needs the former key.",
			"this manager is locked")
	case state == swarm.LocalNodeStateInactive:
		return problems.Pass(check, "this machine is not part of a cluster")
	case state == swarm.LocalNodeStatePending, m == nil:
		return problems.Warn(check, "Run 'miniswarm doctor' again in a moment.", "the daemon is still starting")
	case m.lostLog.Load():
		problem, hint := m.logProblem()
		return problems.Fail(check, hint, "%s", problem)
	}
	return problems.Pass(check, "%s", state)
}

// cleanUpResult says what has become of the tasks of a removed node.
func cleanUpResult(failed error) string {
	if errors.Is(failed, errNotCleanedUp) {
		return errNotCleanedUp.Error() + " ('miniswarm leave --force' tries again)"
	}
	return "its tasks were stopped here"
}

// checkup runs the checks that need a membership. A removed node has no managers to ask, a locked one no certificate
// to ask with, and the agent of a failed one has ended.
func (m *membership) checkup(ctx context.Context, state swarm.LocalNodeState, failed error) []problems.Finding {
	if state == swarm.LocalNodeStateLocked {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, timedcheck.NodeLimit)
	defer cancel()
	var out []problems.Finding
	if _, isRemoved := errors.AsType[*agent.RemovedError](failed); !isRemoved {
		out = slices.Concat(checkup.Certificates(m.node.credentials.Current(), time.Now()), m.checkAddress(),
			checkup.Managers(m.askManagers(ctx), doctorHintUntrusted))
	}
	if failed == nil {
		out = slices.Concat(out, m.checkSession(), m.checkDataPlane(ctx))
	}
	if lm := m.manager(); lm != nil {
		checkup.NamePeers(lm.store.Snapshot(), out)
	}
	return out
}

// checkAddress checks whether this machine has the address that it advertises.
func (m *membership) checkAddress() []problems.Finding {
	const check = "address"
	host := m.state.Host()
	if m.hasAdvertisedAddr() {
		return []problems.Finding{problems.Pass(check, "this machine has the address that it advertises, %s", host)}
	}
	return []problems.Finding{problems.Warn(check,
		"If a router forwards that address here, no action is needed. Otherwise set MINISWARM_ADVERTISE_ADDR in "+
			"/etc/default/miniswarm to an address of this machine, then run 'miniswarm stop && miniswarm start'.",
		"this machine does not have the address that it advertises, %s", host)}
}

func (m *membership) checkSession() []problems.Finding {
	const check = "session"
	if why := m.refusedReason(); why != "" {
		why, _, _ = strings.Cut(why, ". On the copy") // the hint has these steps
		return []problems.Finding{problems.Fail(check,
			"On the machine that is the copy: 1. Run 'miniswarm leave --force'. 2. Join again.", "%s", why)}
	}
	if why := m.untrustedReason(); why != "" {
		return []problems.Finding{problems.Fail(check, doctorHintUntrusted, "%s", why)}
	}
	st := m.agent.Status()
	if st.Leader == "" {
		return []problems.Finding{problems.Fail(check,
			"Make sure that more than half of the managers are running, and that this node can reach them. "+
				"Containers here keep running, "+
				"but a leader that has no contact with this node replaces them elsewhere.",
			"this node has not heard from a leader%s", since(st.Heard))}
	}
	return []problems.Finding{problems.Pass(check, "connected to the leader %s, last contact %s ago",
		st.Leader, time.Since(st.Heard).Round(time.Millisecond))}
}

func (m *membership) checkDataPlane(ctx context.Context) []problems.Finding {
	if m.mesh == nil {
		return checkup.NoDataPlane(!m.node.cfg.DataPlane)
	}
	// The firewall comes last, because the first check may repair its rules.
	wait := timedcheck.Start(ctx, timedcheck.NodeLimit,
		timedcheck.Check{Name: "data plane", Run: func(ctx context.Context) []problems.Finding {
			return checkup.DataPlane(ctx, m.mesh, m.agent)
		}},
		timedcheck.Check{Name: checkFirewall, Run: m.checkHostNetwork})
	return append(wait(), checkup.Proxy(m.agent.Proxy())...)
}

// askManagers asks the cluster ports of all other managers, at the same time.
func (m *membership) askManagers(ctx context.Context) []checkup.ManagerResponse {
	all := slices.DeleteFunc(m.otherManagers(), func(a protocol.ManagerAddr) bool { return a.Addr == "" })
	leaderID, leaderAddr := "", m.agent.Status().Leader
	if lm := m.manager(); lm != nil {
		_, leaderID, _ = lm.manager.Leader()
	}
	responses := make(chan checkup.ManagerResponse, len(all))
	for _, a := range all {
		go func() {
			ahead, err := m.askClock(ctx, a)
			isLeader := a.NodeID == leaderID || leaderID == "" && a.Addr == leaderAddr
			responses <- checkup.ManagerResponse{Addr: a.Addr, Err: err, IsLeader: isLeader, Ahead: ahead}
		}()
	}
	out := make([]checkup.ManagerResponse, 0, len(all))
	for range all {
		out = append(out, <-responses)
	}
	return out
}

// askClock asks a manager for its time. It returns how far this machine's clock is ahead.
func (m *membership) askClock(ctx context.Context, a protocol.ManagerAddr) (ahead time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, timedcheck.ResponseLimit)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+a.Addr+"/healthz", nil)
	if err != nil {
		return 0, err
	}
	// Only a new connection tells a machine that is gone from a daemon that is slow.
	transport := newManagerTransport(m.node.credentials, a.NodeID)
	transport.DialContext = (&net.Dialer{Timeout: connectTimeout}).DialContext
	transport.TLSHandshakeTimeout, transport.DisableKeepAlives = timedcheck.ResponseLimit, true
	defer transport.CloseIdleConnections()
	began := time.Now()
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return 0, err
	}
	resp.Body.Close()
	date, err := http.ParseTime(resp.Header.Get("Date"))
	if err != nil {
		return 0, fmt.Errorf("its response has no valid Date header: %w", err)
	}
	return checkup.ClockOffset(began, time.Now(), date.Add(500*time.Millisecond)), nil // the header has whole seconds
}
