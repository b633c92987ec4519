package proxyhost

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/https/proxy"
)

// This file handles proxy restarts after crashes and upgrades. A predecessor is the proxy process of an earlier binary.
// It is retired: it accepts no new connections, and exits when its open ones have closed.

const (
	// maxPredecessors is how many proxies of earlier binaries may still have connections.
	maxPredecessors = 3
	// minPause and maxPause bound the time between two starts of a proxy.
	minPause, maxPause = 100 * time.Millisecond, 5 * time.Second
	// busyPause is the time between two polls of a proxy that has requests open to draining replicas.
	busyPause = 100 * time.Millisecond
)

// supervisor makes the processes match a table. It belongs to the goroutine of [Host.Run].
type supervisor struct {
	cfg     Config
	changed pacing.Signal // sent when a process ends
	readers sync.WaitGroup
	memory  func() int64 // of the node

	processes []*process // oldest first
	current   *process   // the one that accepts connections, or nil
	// sockets stay open between a proxy's death and the next start, so that clients wait and are not refused.
	sockets   sockets
	failure   error // why no proxy of this binary runs
	restarts  uint64
	pauses    retry.Pauses
	nextStart time.Time
}

// adopt takes over the proxies of earlier daemons. It returns the table of the newest one, or nil.
func (s *supervisor) adopt(ctx context.Context) (t *proxy.Table) {
	for _, p := range find(s.cfg.Dir) {
		_ = s.connect(ctx, p) // such a process has ended or was killed
	}
	slices.SortFunc(s.processes, func(a, b *process) int { return a.Started.Compare(b.Started) })
	for _, p := range s.processes {
		if t, p.Table = p.Table, nil; !p.retired {
			s.current = p
		}
	}
	return t
}

// connect adds a process to the list. Its readers end with ctx.
func (s *supervisor) connect(ctx context.Context, p *process) error {
	in, err := p.greet(ctx, 2*s.cfg.tick) // a start takes longer than a response
	if err != nil {
		if p.conn.Close(); ctx.Err() == nil {
			p.kill()
		}
		return fmt.Errorf("the new process is not responding: %w", err)
	}
	if len(s.sockets.all()) == 0 {
		s.sockets = p.sockets
	} else {
		p.sockets.close() // they are the same
	}
	s.processes = append(s.processes, p)
	s.readers.Go(func() {
		defer s.changed.Send()
		defer context.AfterFunc(ctx, func() { p.conn.Close() })()
		p.readReplies(in)
	})
	s.readers.Go(func() {
		defer p.log.Close()
		defer context.AfterFunc(ctx, func() { p.log.Close() })()
		relayLog(ctx, p.log, s.cfg.Logger)
	})
	return nil
}

// converge returns when every proxy that runs has the table, and one runs if that is possible. It returns the counts
// and the HTTP access logs if the round asks for them.
func (s *supervisor) converge(ctx context.Context, r *round) reply {
	t := r.table
	taken := s.update(ctx, t, request{Counts: r.count, Logs: r.takeLogs})
	if ctx.Err() != nil {
		return taken // the connections have ended, and the processes have not
	}
	s.forgetEnded()
	switch {
	case !t.known():
		s.awaitTable(r.expected)
	case t.empty():
		s.stop(ctx)
	case !s.upToDate() && !time.Now().Before(s.nextStart):
		s.replace(ctx, t, publishedPorts(r.services))
	}
	s.retireOthers(ctx)
	return taken
}

// awaitTable keeps the ports open only while a table is expected. Otherwise clients should turn to another node.
func (s *supervisor) awaitTable(expected bool) {
	switch {
	case s.current != nil:
	case !expected:
		s.sockets.close()
	case len(s.sockets.all()) == 0:
		s.sockets, _ = openSockets(s.cfg.plain, s.cfg.secure, nil) // start tries again, and reports the error
	}
}

func (s *supervisor) upToDate() bool { return s.current != nil && s.current.Binary == s.cfg.binary }

// update calls all processes at the same time. It returns the counts and logs that base requests.
func (s *supervisor) update(ctx context.Context, t table, base request) (all reply) {
	replies := make([]reply, len(s.processes))
	var calls sync.WaitGroup
	share, used := shareOf(s.memory()), int64(0)
	for _, p := range s.processes {
		used += p.used
	}
	for i, p := range s.processes {
		req := base
		if m := (proxy.Memory{Limit: share, Others: used - p.used}); m != p.memory {
			req.Memory, p.memory = m, m
		}
		if t.known() && p.sent != t.versions {
			req.Table = t.forProxies()
			if req.KeepSites = p.sent.certificates == t.certificates; req.KeepSites {
				req.Table.Sites, req.Table.Rules = nil, nil
			}
		}
		if req == (request{}) && len(p.busy) == 0 {
			continue
		}
		calls.Go(func() {
			r, err := p.call(ctx, s.cfg.tick, req)
			if replies[i] = r; err == nil && req.Table != nil {
				p.sent, p.tableErr = t.versions, r.Err
			}
		})
	}
	calls.Wait()
	for _, r := range replies {
		all.Counts, all.Logs = append(all.Counts, r.Counts...), append(all.Logs, r.Logs...)
	}
	return all
}

func (s *supervisor) forgetEnded() {
	s.processes = slices.DeleteFunc(s.processes, func(p *process) bool {
		if !p.ended() {
			return false
		}
		p.forget()
		if p == s.current {
			s.current, s.failure = nil, errors.New("the proxy exited, or was killed because it was not responding")
			s.restarts++
			s.cfg.Logger.Warn("proxy ended, starting it again", "pid", p.Pid, "effect", "its connections were closed",
				"todo", "if this repeats, look for the cause above and in 'dmesg'")
		}
		return true
	})
}

// replace starts a proxy of this binary. After a failure, a proxy of another binary goes on.
func (s *supervisor) replace(ctx context.Context, t table, published map[uint16]string) {
	if time.Since(s.nextStart) > 2*maxPause {
		s.pauses.Reset()
	}
	s.nextStart = time.Now().Add(s.pauses.Next())
	p, err := s.start(ctx, t, published)
	if err == nil {
		s.current, s.failure = p, nil
		s.cfg.Logger.Info("proxy started", "pid", p.Pid)
		return
	}
	if s.current == nil {
		s.sockets.close() // clients would wait in vain
	}
	if ctx.Err() == nil && (s.failure == nil || s.failure.Error() != err.Error()) {
		s.cfg.Logger.Warn("cannot start the proxy, retrying", "err", err, "todo", "run 'miniswarm doctor' on this node")
	}
	s.failure = err
}

func (s *supervisor) start(ctx context.Context, t table, published map[uint16]string) (p *process, err error) {
	if len(s.sockets.all()) == 0 {
		if s.sockets, err = openSockets(s.cfg.plain, s.cfg.secure, published); err != nil {
			return nil, err
		}
	}
	if p, err = start(s.cfg.Dir, s.cfg.binary, s.sockets); err == nil {
		err = s.connect(ctx, p)
	}
	if err == nil {
		if s.update(ctx, t, request{}); p.ended() {
			err = errEnded
		}
	}
	if err != nil {
		return nil, fmt.Errorf("cannot start the proxy: %w", err)
	}
	return p, nil
}

// retireOthers leaves new connections to the current process, and bounds the number of its predecessors.
func (s *supervisor) retireOthers(ctx context.Context) {
	for _, p := range s.processes {
		if p != s.current && !p.retired && s.current != nil {
			_, _ = p.call(ctx, s.cfg.tick, request{Retire: true}) // the next round forgets it after an error
			p.retired = true
		}
	}
	for ; len(s.processes) > 1+maxPredecessors && s.processes[0] != s.current; s.processes = s.processes[1:] {
		s.cfg.Logger.Warn("ending the oldest proxy", "pid", s.processes[0].Pid,
			"effect", "its remaining connections are closed", "todo", "nothing: this follows several upgrades")
		s.processes[0].terminate(ctx, s.cfg.tick)
	}
}

// stop ends all processes, and leaves nothing behind.
func (s *supervisor) stop(ctx context.Context) {
	s.sockets.close()
	for _, p := range s.processes {
		p.terminate(ctx, s.cfg.tick)
	}
	_ = os.Remove(s.cfg.Dir)
	s.processes, s.current, s.failure, s.nextStart = nil, nil, nil, time.Time{}
}

// busy returns the draining tasks to which any of the proxies has requests open, sorted.
func (s *supervisor) busy() (tasks []string) {
	for _, p := range s.processes {
		tasks = append(tasks, p.busy...)
	}
	slices.Sort(tasks)
	return slices.Compact(tasks)
}

// retryIn returns when converge has to run again, or nil.
func (s *supervisor) retryIn(t table) <-chan time.Time {
	if len(s.busy()) > 0 {
		return time.After(busyPause)
	}
	if !t.known() || t.empty() || s.upToDate() {
		return nil
	}
	return time.After(time.Until(s.nextStart))
}

func (s *supervisor) status(t table) Status {
	st := Status{Wanted: !t.empty(), Predecessors: len(s.processes), Restarts: s.restarts, Err: s.failure}
	if p := s.current; p != nil {
		st.PID, st.Predecessors = p.Pid, st.Predecessors-1
		if st.Err == nil && p.tableErr != "" {
			st.Err = errors.New(p.tableErr)
		}
	}
	if st.Wanted && !t.known() {
		st.Err = errors.New(
			"the proxy is waiting for its routes from the leader, because nodes do not store keys on disk")
	}
	_, st.PortTaken = errors.AsType[*portTakenError](st.Err)
	return st
}
