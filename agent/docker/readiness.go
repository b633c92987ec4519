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
	"github.com/miniswarm/miniswarm/internal/base/wakeup"
	"github.com/miniswarm/miniswarm/internal/service/statuscode"
)

const (
	// newAnswerLimit is how long a new replica may take for one GET. A program's first answer is often its slowest.
	newAnswerLimit = 30 * time.Second
	// maxReadyPause is the longest pause between two looks at a container that is not ready.
	maxReadyPause = time.Second
)

// Readiness has what the leader has said about when a task counts as working; see internal/service/readiness. It is
// safe for concurrent use. Without a word of the leader, nothing is checked.
type Readiness struct {
	mu      sync.Mutex
	now     protocol.Readiness
	known   bool
	cause   cluster.Cause
	changed wakeup.Signal
}

// Set takes a message of the leader.
func (r *Readiness) Set(next protocol.Readiness) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.known && !r.now.Pending {
		next.Pending, next.Expected, next.Rollback = false, r.now.Expected, r.now.Rollback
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

// met forgets what was expected, because the container has done it. checked is false if that was nothing.
func (r *Readiness) met(checked bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.now.Rollback { // waitForListeners still needs it
		r.now.Expected = nil
	}
	if r.cause = ""; checked {
		r.cause = cluster.CauseChecked
	}
}

// spare reports whether a container that is not ready keeps running, and notes whether its time is up.
func (r *Readiness) spare(late bool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.cause = ""; late {
		r.cause = cluster.CauseReadyTimeout
	}
	return !late || r.now.Spared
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

// Missed returns for each target what the container had to do there, if it never became ready.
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

// expected is [Readiness.expected] without the ports that only the old image exposes. A rollback expects nothing.
func (c *Controller) expected() ([]protocol.Expectation, time.Duration) {
	now, _ := c.Readiness.Get()
	list, timeout := c.Readiness.expected()
	return slices.DeleteFunc(list, func(e protocol.Expectation) bool {
		return now.Rollback || e.Exposed && !slices.Contains(c.allExposedPorts(), e.Target.Port)
	}), timeout
}

// awaitReadiness waits until a container without a health check does what the old replicas did. It returns an error if
// the container ends, or if the time is up and other replicas serve.
func (c *Controller) awaitReadiness(ctx context.Context, sub *Subscription, have container.InspectResponse) error {
	started, pauses, lack := startedAt(have), retry.Pauses{Min: minCheckPause}, ""
	for {
		expected, timeout := c.expected()
		limit := min(newAnswerLimit, timeout)
		if time.Since(started) < listenLimit {
			limit = listenLimit // the only replica gets no traffic before its status says what it lacks
		}
		now, listens := c.unmet(ctx, expected, limit)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if now == "" {
			c.Readiness.met(len(expected) > 0)
			return nil
		}
		have, err := c.inspect(ctx)
		if err != nil {
			return err
		}
		if !have.State.Running {
			return endedUnready(c.exit(ctx, have), cmp.Or(lack, now))
		}
		lack = now
		age := time.Since(started)
		switch late := age >= timeout; {
		case !c.Readiness.spare(late):
			return readyTimeoutError(statuscode.ReadyTimeout.Text(timeout, lack))
		case late:
			c.showProblem(statuscode.ReadyTimeout.Text(timeout, lack))
		case age >= listenLimit:
			c.showWait(lack)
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

// showWait says what the starting container lacks, and how a person ends the wait.
func (c *Controller) showWait(lack string) {
	c.showProblem(fmt.Sprintf("not ready yet: %s; if that is intended, "+
		"run 'miniswarm service update --update-ready-timeout off %s'", lack, c.task.ServiceAnnotations.Name))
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
	return fmt.Errorf("%w; %s", err, strings.TrimSuffix("it ended before it was ready: "+lack, ": "))
}

// watchDomainPorts shows in the task's status that the running container does not listen on the port of a domain, until
// it does. It looks again when the domains change. The caller calls the result to end that.
func (c *Controller) watchDomainPorts(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		pauses := retry.Pauses{Min: maxCheckPause, Max: maxReadyPause}
		for ctx.Err() == nil {
			var ports []uint16
			if now, _ := c.Readiness.Get(); now.Timeout > 0 {
				for _, d := range now.Domains {
					ports = append(ports, d.Port)
				}
			}
			var again <-chan time.Time
			if warnings := c.DomainWarnings(ports); len(warnings) > 0 {
				c.showProblem(warnings[0])
				again = time.After(pauses.Next())
			} else {
				c.showProblem("")
			}
			select {
			case <-again:
			case <-c.Readiness.changed:
			case <-ctx.Done():
			}
		}
	})
	return func() { cancel(); wg.Wait() }
}
