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
	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/engine/healthcheck"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

// A service's baseline records on which ports its last good version listened, and with which HTTP status its domains
// responded. The leader sends the baseline as a list of expectations. In a rolling update, a new container is ready
// only once it meets them. Outside an update the wait is lenient: after a timeout, the container counts as running
// anyway. A shortfall is the first expectation that a container misses.

const (
	// maxReadyPause is the longest pause between two checks of a container that is not ready.
	maxReadyPause = time.Second
	// firstResponseTimeout limits a request in an update. A program's first response is often its slowest.
	firstResponseTimeout = 20 * time.Second
	// lenientTimeout is how long a container may take to listen outside an update, where waiting protects no old replica.
	lenientTimeout = time.Minute
	// lenientErrorTimeout is how much longer it waits once it listens or is healthy. Its errors may be another service's,
	// and must not hold up a repair.
	lenientErrorTimeout = 10 * time.Second
)

// Readiness holds the leader's criteria for when a task is ready; see internal/rollout/readiness. It is safe for
// concurrent use. If the leader has sent no criteria, nothing is checked.
type Readiness struct {
	mu      sync.Mutex
	now     protocol.Readiness
	known   bool
	cause   cluster.Cause
	changed pacing.Signal
	// domainsChanged wakes keepRedirect.
	domainsChanged pacing.Signal
}

// Set applies the criteria that the leader has sent.
func (r *Readiness) Set(next protocol.Readiness) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.known && !r.now.Pending {
		if !next.Revised {
			next.Expected = r.now.Expected
		}
		next.Pending, next.Rejected = false, next.Rejected || r.now.Rejected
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

// awaitLeader waits until the leader has probed the old replicas for the baseline. They keep running meanwhile.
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

// forgetImagePorts is for a container with a health check, which says better than EXPOSE what other services need.
func (r *Readiness) forgetImagePorts() {
	r.mu.Lock()
	defer r.mu.Unlock()
	ofImage := func(e protocol.Expectation) bool { return e.Exposed }
	r.now.Expected = slices.DeleteFunc(slices.Clone(r.now.Expected), ofImage)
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

// expected returns what the container must do, with the present ports of the domains, and the time that it has.
func (r *Readiness) expected() (list []protocol.Expectation, timeout time.Duration) {
	now, _ := r.Get()
	if now.Timeout == 0 {
		return nil, 0
	}
	for _, e := range now.Expected {
		if i := slices.IndexFunc(now.Domains, e.Target.SameRoute); i >= 0 {
			e.Target.Domain = now.Domains[i]
		} else if e.Target.Name != "" && !e.Target.IsPort() {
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
		if c.rt.Listeners == nil {
			return true // without a data plane, nothing is checked
		}
		return e.Exposed && !slices.Contains(c.allExposedPorts(), e.Target.Port)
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
	isOfDomain := func(e protocol.Expectation) bool { return e.Response == protocol.Answers && !e.Target.IsPort() }
	switch {
	case slices.ContainsFunc(expected, isOfDomain):
		return cluster.CauseChecked
	case len(expected) > 0:
		return cluster.CauseListening
	}
	return ""
}

// baselineWait is the state of [Controller.awaitReadiness].
type baselineWait struct {
	// strict is set in an update. Otherwise the container runs anyway at the age limit.
	strict bool
	limit  time.Duration
	// began is when the container started or became healthy, and errorsSince when its errors began.
	began, errorsSince time.Time
	lack               shortfall
	// late is the age at which it has failed.
	late time.Duration
}

// awaitReadiness waits until a container that is healthy, or has no health check, meets its service's baseline.
// In an update, it returns an error if the container exits, or if the time is up and other replicas serve. Otherwise it
// only stops waiting.
func (c *Controller) awaitReadiness(ctx context.Context, sub *Subscription, have container.InspectResponse) error {
	w, passed := baselineWait{began: healthcheck.StartedAt(have), limit: lenientTimeout}, cluster.Cause("")
	if healthcheck.Status(have) == container.Healthy {
		c.Readiness.setCause("")
		w.began, w.limit, passed = time.Now(), lenientErrorTimeout, cluster.CauseChecked
	}
	w.strict = c.mustMeetBaseline()
	pauses := retry.Pauses{Min: minCheckPause}
	for {
		if healthcheck.Status(have) == container.Healthy { // each time, because the leader may revise the list
			c.Readiness.forgetImagePorts()
		}
		expected, timeout := c.expected()
		asked := time.Now()
		lack := c.compare(ctx, &w, expected, timeout)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if lack.text == "" {
			c.Readiness.met(cmp.Or(passed, passedCause(expected)))
			return nil
		}
		switch have, err := c.inspect(ctx); {
		case err != nil:
			return err
		case !have.State.Running && w.strict:
			return exitedUnready(c.exit(ctx, have), cmp.Or(w.lack.text, lack.text))
		case !have.State.Running:
			return c.exit(ctx, have)
		}
		w.lack, w.errorsSince = lack, cmp.Or(w.errorsSince, asked)
		if !lack.isError() {
			w.errorsSince = time.Time{}
		}
		if over, err := c.reportShortfall(&w, expected, timeout); over {
			return err
		}
		// Port checks are cheap, but HTTP requests appear in the program's log, and each may leave a traceback there.
		if pauses.Max = min(maxCheckPause+time.Since(w.began)/20, maxReadyPause); lack.listens {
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

// compare probes the container once, and gives it as much time as the wait can spare.
func (c *Controller) compare(
	ctx context.Context, w *baselineWait, expected []protocol.Expectation, timeout time.Duration,
) shortfall {
	switch told, _ := c.Readiness.Get(); {
	case told.Lenient:
		return c.unmet(ctx, expected, cluster.ListenGrace)
	case time.Since(w.began) < cluster.ListenGrace: // the only replica gets no traffic before its status has the lack
		return c.confirm(ctx, expected, cluster.ListenGrace)
	case c.Readiness.Cause() == cluster.CauseBadResponse: // the leader's decision is due
		return c.confirm(ctx, expected, runningProbeTimeout)
	}
	return c.confirm(ctx, expected, min(firstResponseTimeout, timeout))
}

// reportShortfall shows what the container lacks, and reports whether the wait is over.
func (c *Controller) reportShortfall(
	w *baselineWait, expected []protocol.Expectation, timeout time.Duration,
) (over bool, err error) {
	age := time.Since(w.began)
	told, _ := c.Readiness.Get()
	keepsFailing := w.lack.isError() && time.Since(w.errorsSince) >= outcome.BadResponseTimeout
	lacksSomePorts := !w.lack.listens && c.listensOnAny(expected)
	if w.lack.listens {
		w.limit = min(w.limit, age+lenientErrorTimeout)
	}
	limit := min(timeout, w.limit)
	replacesWorking := told.Rollback && !told.Lenient
	if replacesWorking && !keepsFailing && !lacksSomePorts {
		limit = timeout // the leader has excused what the running replicas fail, so nothing is urgent
	}
	switch runsAnyway := !w.strict && age >= limit; {
	case runsAnyway && told.Rollback && lacksSomePorts:
		c.Readiness.met(cluster.CauseListening) // the baseline is the newer version's, which may have added a port
		return true, nil
	case runsAnyway:
		c.Readiness.setCause(cluster.CauseReadyTimeout)
		return true, nil
	case age >= timeout, told.Rejected:
		w.late = cmp.Or(w.late, min(timeout, age.Round(time.Second)))
		text := statuscode.ReadyTimeout.Text(w.late, w.lack.text)
		if !told.Spared { // Spared: no other replica runs, so this one keeps running
			return true, readyTimeoutError(text)
		}
		c.Readiness.setCause(cluster.CauseReadyTimeout)
		c.showProblem(text)
	case keepsFailing:
		c.Readiness.setCause(cluster.CauseBadResponse)
		c.showProblem(statuscode.NotReadyYet.Text(fmt.Sprintf("for over %s, %s", outcome.BadResponseTimeout, w.lack.text)))
	case age >= cluster.ListenGrace:
		w.late = 0 // the timeout may have been raised
		c.Readiness.setCause("")
		c.showProblem(statuscode.NotReadyYet.Text(w.lack.text))
	default:
		c.showProblem("")
	}
	return false, nil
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
	if errors.Is(err, errPullFailedHere) {
		return cluster.CausePullFailed
	}
	if errors.Is(err, errNodeMemory) {
		return cluster.CauseNodeMemory
	}
	return ""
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

// exitedUnready adds to the result of a container what it had not done. Exit code 0 is no success then.
func exitedUnready(err error, lack string) error {
	if err == nil {
		err = &ExitError{}
	} else if _, exited := errors.AsType[*ExitError](err); !exited {
		return err
	}
	return fmt.Errorf("%w; %s", err, strings.TrimSuffix("it exited before it was ready: "+lack, ": "))
}
