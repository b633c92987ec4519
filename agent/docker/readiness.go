package docker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/docker/docker/api/types/container"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/base/tasktime"
	"github.com/miniswarm/miniswarm/internal/base/wakeup"
	"github.com/miniswarm/miniswarm/internal/service/statuscode"
)

// maxReadyPause is the longest pause between two checks of a container that is not ready.
const maxReadyPause = time.Second

// Readiness has what the leader has said about when a task counts as working; see internal/rollout/readiness. It is
// safe for concurrent use. Without a word of the leader, nothing is checked.
type Readiness struct {
	mu      sync.Mutex
	now     protocol.Readiness
	known   bool
	cause   cluster.Cause
	changed wakeup.Signal
	// domainsChanged wakes keepRedirect.
	domainsChanged wakeup.Signal
}

// Set takes a message of the leader.
func (r *Readiness) Set(next protocol.Readiness) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.known && !r.now.Pending {
		next.Pending, next.Expected = false, r.now.Expected
		next.Lenient, next.Rollback = r.now.Lenient, r.now.Rollback
	}
	if !slices.Equal(r.now.Domains, next.Domains) {
		r.domainsChanged.Send()
	}
	r.now, r.known = next, true
	r.changed.Send()
}

// Get returns the present state, and whether Set was called.
func (r *Readiness) Get() (now protocol.Readiness, known bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.now, r.known
}

// awaitLeader waits until the leader has found out what the old replicas do. They keep running that long.
func (r *Readiness) awaitLeader(ctx context.Context) error {
	for {
		if now, _ := r.Get(); !now.Pending {
			return nil
		}
		select {
		case <-r.changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// met forgets what was expected, and notes which check the container has passed.
func (r *Readiness) met(cause cluster.Cause) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.now.Expected, r.cause = nil, cause
}

func (r *Readiness) setCause(cause cluster.Cause) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cause = cause
}

// Cause returns whether the running container has passed a check or is late for it, "" for neither.
func (r *Readiness) Cause() cluster.Cause {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.cause
}

// Missed returns for each target what the container had to do there, if it never became ready. Leaders of 0.5 ask.
func (r *Readiness) Missed(targets []protocol.Target) []protocol.Response {
	expected, _ := r.expected()
	responses := make([]protocol.Response, len(targets))
	for i, target := range targets {
		for _, e := range expected {
			if e.Target == target {
				responses[i] = e.Response
			}
		}
	}
	return responses
}

// expected returns what the container must do, with the present ports of the domains, and the time that it has.
func (r *Readiness) expected() (list []protocol.Expectation, timeout time.Duration) {
	now, _ := r.Get()
	if now.Timeout == 0 {
		return nil, 0
	}
	for _, e := range now.Expected {
		if i := slices.IndexFunc(now.Domains, e.Target.SameRoute); i >= 0 {
			e.Target.Domain = now.Domains[i]
		} else if e.Target.Name != "" {
			continue
		}
		list = append(list, e)
	}
	return list, now.Timeout
}

// expected is [Readiness.expected] without the ports that only the old image exposes.
func (c *Controller) expected() ([]protocol.Expectation, time.Duration) {
	list, timeout := c.Readiness.expected()
	return slices.DeleteFunc(list, func(e protocol.Expectation) bool {
		return c.rt.Listeners == nil || e.Exposed && !slices.Contains(c.allExposedPorts(), e.Target.Port)
	}), timeout
}

// mustMeetBaseline reports whether the task fails unless its container does what is expected.
func (c *Controller) mustMeetBaseline() bool {
	told, _ := c.Readiness.Get()
	expected, _ := c.expected()
	return len(expected) > 0 && !told.Lenient && !told.Rollback
}

// passedCause returns the cause of a container that has done what was expected.
func passedCause(expected []protocol.Expectation) cluster.Cause {
	switch {
	case slices.ContainsFunc(expected, func(e protocol.Expectation) bool { return e.Response == protocol.Answers }):
		return cluster.CauseChecked
	case len(expected) > 0:
		return cluster.CauseListening
	}
	return ""
}

// awaitReadiness waits until a container without a health check meets its service's baseline. In an update, it returns
// an error if the container exits, or if the time is up and other replicas serve. Otherwise it only stops waiting.
func (c *Controller) awaitReadiness(ctx context.Context, sub *Subscription, have container.InspectResponse) error {
	started, pauses, lack := startedAt(have), retry.Pauses{Min: minCheckPause}, ""
	strict, lenientTimeout := c.mustMeetBaseline(), tasktime.SlowStart
	for {
		expected, timeout := c.expected()
		limit := min(tasktime.StallTimeout, timeout) // a program's first response is often its slowest
		if !strict || time.Since(started) < tasktime.ListenGrace {
			limit = tasktime.ListenGrace // the only replica gets no traffic before its status says what it lacks
		}
		now, listens := c.unmet(ctx, expected, limit)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if now == "" {
			c.Readiness.met(passedCause(expected))
			return nil
		}
		have, err := c.inspect(ctx)
		if err != nil {
			return err
		}
		if !have.State.Running && !strict {
			return c.exit(ctx, have)
		}
		if !have.State.Running {
			return endedUnready(c.exit(ctx, have), cmp.Or(lack, now))
		}
		lack = now
		age := time.Since(started)
		if listens { // the errors may be another service's, and must not hold up a repair
			lenientTimeout = min(lenientTimeout, age+tasktime.ErrorGrace)
		}
		told, _ := c.Readiness.Get()
		switch runsAnyway := !strict && age >= min(timeout, lenientTimeout); {
		case runsAnyway && told.Rollback && !listens && c.listensOnAny(expected):
			c.Readiness.met(cluster.CauseListening) // the baseline is the newer version's, which may have added a port
			return nil
		case runsAnyway:
			c.Readiness.setCause(cluster.CauseReadyTimeout)
			return nil
		case age >= timeout && !told.Spared:
			return readyTimeoutError(statuscode.ReadyTimeout.Text(timeout, lack))
		case age >= timeout:
			c.Readiness.setCause(cluster.CauseReadyTimeout)
			c.showProblem(statuscode.ReadyTimeout.Text(timeout, lack))
		case age >= tasktime.ListenGrace:
			c.Readiness.setCause("") // the timeout may have been raised
			c.showWait(lack, strict && age >= tasktime.StallTimeout)
		default:
			c.showProblem("")
		}
		// Looks at the ports are cheap. Requests are in the program's log, and each may leave a traceback there.
		if pauses.Max = min(maxCheckPause+age/20, maxReadyPause); listens {
			pauses.Min, pauses.Max = maxCheckPause, maxReadyPause
		}
		select {
		case <-time.After(pauses.Next()):
		case <-sub.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// readyTimeoutError is the result of a container that has not become ready in time.
type readyTimeoutError string

func (e readyTimeoutError) Error() string { return string(e) }

// CauseOf returns the cause that a controller's error stands for, "" for none.
func CauseOf(err error) cluster.Cause {
	if _, overdue := errors.AsType[overdueError](err); overdue {
		return cluster.CauseHealthOverdue
	}
	if _, late := errors.AsType[readyTimeoutError](err); late {
		return cluster.CauseReadyTimeout
	}
	return ""
}

// showWait says what the starting container lacks and, if it seems stuck, how a person ends the wait.
func (c *Controller) showWait(lack string, stuck bool) {
	if stuck {
		lack = c.withAcceptHint(lack)
	}
	c.showProblem("not ready yet: " + lack)
}

func (c *Controller) withAcceptHint(lack string) string {
	return fmt.Sprintf("%s; if that is intended, run 'miniswarm service update --update-ready-timeout off %s'",
		lack, c.task.ServiceAnnotations.Name)
}

func (c *Controller) showProblem(text string) {
	if c.Problem != nil {
		c.Problem(text)
	}
}

// endedUnready adds to the result of a container what it had not done. Exit code 0 is no success then.
func endedUnready(err error, lack string) error {
	if err == nil {
		err = &ExitError{}
	} else if _, exited := errors.AsType[*ExitError](err); !exited {
		return err
	}
	return fmt.Errorf("%w; %s", err, strings.TrimSuffix("it exited before it was ready: "+lack, ": "))
}
