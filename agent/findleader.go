package agent

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/stream/leaderconn"
	"github.com/miniswarm/miniswarm/internal/stream/upgrade"
)

// This file has the agent's reconnect loop: it finds the leader among the known managers and opens a session, the
// long-lived connection of session.go. The cluster's epoch rises with each recovery. A node never follows a leader with
// a lower epoch than it has seen, so that it does not return to the managers that a recovery has replaced.

const (
	minReconnect = 50 * time.Millisecond
	maxReconnect = time.Second
	// refusedPause is the pause of a duplicate node, which waits for a person.
	refusedPause = 2 * time.Second
	// describeLimit is how long the first session waits until the engine has described the node. A node without a
	// running engine joins the cluster too.
	describeLimit = 2 * time.Second
)

var errNoManager = errors.New("no manager is known; name one with 'miniswarm rejoin ADDRESS' on this node")

// runSessions holds a session with the leader, and finds the next leader when it ends, until ctx ends or the cluster
// removes the node.
func (a *Agent) runSessions(ctx context.Context) error {
	first, cancel := context.WithTimeout(ctx, describeLimit)
	a.describer.wait(first, describeLimit)
	_ = a.inventory.Refresh(first)     // without an engine, the report from before the restart holds
	_, _ = a.copies.LoadHistory(first) // or a later hello has it
	cancel()
	pauses, loggedRefusal := retry.Pauses{Min: minReconnect, Max: maxReconnect}, ""
	defer func() {
		if next := a.next.Swap(nil); next != nil {
			_ = next.Close()
		}
	}()
	for {
		began, hadSession := time.Now(), false
		err := a.runSession(ctx, func() {
			pauses.Reset()
			loggedRefusal, hadSession = "", true
			a.noSession.Recovered(time.Now())
		})
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if _, ok := errors.AsType[*RemovedError](err); ok {
			return err
		}
		if a.next.Load() != nil {
			continue
		}
		pause := pauses.Next()
		if refused, ok := errors.AsType[*refusedError](err); ok {
			if loggedRefusal != refused.reason {
				loggedRefusal = refused.reason
				a.log.Error("leader refuses this node, retrying", "err", err)
			}
			if a.cfg.OnRefused != nil {
				a.cfg.OnRefused(refused.Error())
			}
			pause, pauses.Last = refusedPause, refusedPause
		} else {
			if all := leaderconn.ManagerErrors(err); len(all) > 0 && a.cfg.OnAlone != nil {
				a.cfg.OnAlone(all)
			}
			if log, lasting := a.noSession.Failed(time.Now(), failureKind(err)); log {
				a.log.Info("not connected to a leader", "since", lasting.Round(time.Second), "err", plainText(err),
					"todo", "if this persists, run 'miniswarm doctor' on this node")
			}
		}
		wait := pause/2 + rand.N(pause/2)
		if !hadSession && loggedRefusal == "" {
			wait -= time.Since(began) // an attempt that has timed out was pause enough
		}
		if after := leaderconn.RetryAfter(err); after > 0 {
			// Later attempts may time out without a response.
			a.reconnectWindow.Store(max(a.reconnectWindow.Load(), int64(2*after)))
			wait = after + rand.N(after)
		}
		if !retry.Sleep(ctx, max(wait, a.reconnectDelay())) {
			return context.Cause(ctx)
		}
	}
}

// failureKind returns the kind of a failed session for the log's throttle. Causes on this node's side need a person,
// and must not wait for the next reminder. All others count as one: their texts differ by ports and by the order of
// the managers.
func failureKind(err error) string {
	if _, rejected := errors.AsType[*rejectedLeaderError](err); rejected || errors.Is(err, errNoManager) {
		return err.Error()
	}
	return ""
}

// connectionErrorWords replaces Go's names for the ways in which a connection to a manager fails.
var connectionErrorWords = strings.NewReplacer(
	"context deadline exceeded", "timed out",
	": unexpected EOF", ": the connection was closed",
	": EOF", ": the connection was closed",
)

// plainText returns the text of an error on a connection to a manager, for people.
func plainText(err error) string { return connectionErrorWords.Replace(fmt.Sprint(err)) }

// runSession connects to the leader and holds one session. It calls welcomed when the leader has accepted the session.
func (a *Agent) runSession(ctx context.Context, welcomed func()) error {
	conn := a.next.Swap(nil)
	if conn == nil {
		var err error
		if conn, err = a.connect(ctx); err != nil {
			return err
		}
	}
	defer conn.Close()
	return a.serve(ctx, conn.Conn, conn.addr, conn.seeks, func() {
		a.mu.Lock()
		a.leader = conn.addr
		a.mu.Unlock()
		a.log.Info("connected to the leader", "leader", conn.addr)
		welcomed()
	})
}

// leaderConn is a connection on which a leader waits for the node's hello.
type leaderConn struct {
	*upgrade.Conn
	addr  string
	seeks uint64 // see managersToAsk
}

// connect asks the managers for a session once.
func (a *Agent) connect(ctx context.Context) (*leaderConn, error) {
	addrs, seeks := a.managersToAsk()
	if len(addrs) == 0 {
		return nil, errNoManager
	}
	stream, addr, err := leaderconn.Connect(ctx, a.cfg.Dial, addrs, time.Duration(a.reconnectWindow.Load()))
	if err != nil {
		return nil, err
	}
	return &leaderConn{stream, addr, seeks}, nil
}

// reconnectDelay returns a random delay that spreads the requests of a large cluster's agents. It is 0 in a small one.
func (a *Agent) reconnectDelay() time.Duration {
	return rand.N(max(time.Duration(a.reconnectWindow.Load()), 1))
}

// managersToAsk returns the addresses of the managers: the last leader first, the others in random order. seeks is the
// number of calls of Seek so far.
func (a *Agent) managersToAsk() (addrs []string, seeks uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, m := range a.managers {
		if m.Addr != "" && m.Addr != a.leader && !slices.Contains(addrs, m.Addr) {
			addrs = append(addrs, m.Addr)
		}
	}
	rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
	if a.leader != "" {
		addrs = slices.Insert(addrs, 0, a.leader)
	}
	return addrs, a.seeks
}

// Seek makes the agent look for the leader at another address first. Use it when the managers have moved while this
// node could not be told. It ends the present session; containers are not affected. The returned channel is closed when
// a session has begun that was opened after the call.
func (a *Agent) Seek(addr string) <-chan struct{} {
	a.addManagers([]protocol.ManagerAddr{{Addr: addr}})
	a.mu.Lock()
	a.leader = addr
	a.seeks++
	s := a.session
	if a.found == nil {
		a.found = make(chan struct{})
	}
	found := a.found
	a.mu.Unlock()
	if s != nil {
		_ = s.conn.Close()
	}
	return found
}

func (a *Agent) currentEpoch() uint64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.epoch
}

// checkEpoch returns an error if the leader at addr must not be followed, because its cluster was recovered elsewhere.
// A greater epoch than before is saved first.
func (a *Agent) checkEpoch(addr string, epoch uint64) error {
	switch seen := a.currentEpoch(); {
	case epoch < seen:
		a.mu.Lock()
		if a.leader == addr {
			a.leader = "" // do not ask it first the next time
		}
		a.mu.Unlock()
		return fmt.Errorf("this node does not accept %s as leader: "+
			"the leader's cluster was replaced by the recovery of %s; on %s, run 'miniswarm rejoin ADDRESS' "+
			"with the address of the machine where 'miniswarm recover' was run "+
			"(first read \"Old managers that return\" in docs/recovery.md)",
			addr, cluster.EpochTime(seen).Format(time.RFC3339), addr)
	case epoch == seen:
		return nil
	}
	if a.cfg.OnEpoch != nil {
		if err := a.cfg.OnEpoch(epoch); err != nil {
			return fmt.Errorf("this node cannot save the time of the cluster's recovery on its own disk: %w", err)
		}
	}
	a.mu.Lock()
	a.epoch = epoch
	a.mu.Unlock()
	a.log.Info("switched to the recovered cluster", "recovered", cluster.EpochTime(epoch))
	return nil
}

// Leader returns the address of the last leader, or "" before the first session.
func (a *Agent) Leader() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.leader
}

func (a *Agent) setManagers(list []protocol.ManagerAddr) {
	a.mu.Lock()
	a.managers = list
	a.mu.Unlock()
	a.recorder.PutManagers(list)
	if a.cfg.OnManagers != nil {
		a.cfg.OnManagers(list)
	}
}

func (a *Agent) addManagers(list []protocol.ManagerAddr) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.managers = slices.Concat(a.managers, list)
}

// setSession records the present session, or nil after its end.
func (a *Agent) setSession(s *session) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.session = s
	if s == nil {
		a.sessionEnded = time.Now()
		return
	}
	a.sessionCount++
	switch {
	case s.seeks != a.seeks: // Seek was called after this session was opened
		_ = s.conn.Close()
	case a.found != nil:
		close(a.found)
		a.found = nil
	}
}
