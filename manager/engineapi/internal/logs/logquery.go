// Package logs reads the logs of tasks from their nodes and merges them into one stream in Docker's format.
package logs

import (
	"net/http"
	"strconv"
	"time"

	"github.com/docker/docker/api/types/swarm"
	timetypes "github.com/docker/docker/api/types/time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
)

// Query has the query parameters of a request for logs.
type Query struct {
	Stdout, Stderr, Follow, Timestamps, Details bool
	Since                                       time.Time // zero: from the beginning
	Until                                       time.Time // zero: to the end
	Tail                                        string    // "all", or a number of lines of each task
	// Merged treats the logs as one: Tail counts the lines of all tasks together, a followed log begins with their
	// sorted history, and the details have names beside the ids.
	Merged bool
}

// ReachesBack reports whether the logs of removed tasks are read too.
func (q *Query) ReachesBack() bool { return !q.Since.IsZero() || !q.Until.IsZero() }

// countsTogether reports whether Tail counts the lines of all tasks together. Engines cannot count those before Until.
func (q *Query) countsTogether() bool { return q.Merged || !q.Until.IsZero() }

func (q *Query) isTooLate(m protocol.LogMessage) bool {
	return !q.Until.IsZero() && m.Timestamp.After(q.Until)
}

// hasHistory reports whether a task's log is read without follow. Swarm leaves out containers that are not healthy yet,
// but their logs say why.
func (q *Query) hasHistory(t *cluster.Task) bool {
	return hasReached(t, swarm.TaskStateRunning) || q.Merged && hasReached(t, swarm.TaskStateStarting)
}

// ReadQuery reads the query parameters. Errors have Docker's texts (swarm-semantics, 10.6).
func ReadQuery(r *http.Request) (Query, error) {
	q := Query{
		Stdout:     httpapi.Flag(r, "stdout"),
		Stderr:     httpapi.Flag(r, "stderr"),
		Follow:     httpapi.Flag(r, "follow"),
		Timestamps: httpapi.Flag(r, "timestamps"),
		Details:    httpapi.Flag(r, "details"),
		Tail:       "all",
	}
	if !q.Stdout && !q.Stderr {
		return q, apierror.BadRequest("must specify at least one of 'stdout' or 'stderr'")
	}
	if raw := r.URL.Query().Get("tail"); raw != "" && raw != "all" {
		n, err := strconv.Atoi(raw)
		switch {
		case err != nil:
			return q, apierror.New(http.StatusInternalServerError, `tail value must be a positive integer or "all"`)
		case n < 0:
			return q, apierror.NegativeTail.Mark(
				apierror.New(http.StatusInternalServerError, "negative tail values not supported"))
		}
		q.Tail = strconv.Itoa(n)
	}
	var err error
	if q.Since, err = readTime(r, "since"); err == nil {
		q.Until, err = readTime(r, "until")
	}
	q.Follow = q.Follow && (q.Until.IsZero() || q.Until.After(time.Now()))
	return q, err
}

// readTime returns the zero time for a parameter that is missing or 0.
func readTime(r *http.Request, name string) (time.Time, error) {
	sec, nano, err := timetypes.ParseTimestamps(r.URL.Query().Get(name), 0)
	if err != nil {
		return time.Time{}, apierror.BadRequest("could not parse %s timestamp: %v", name, err)
	}
	if sec == 0 && nano == 0 {
		return time.Time{}, nil
	}
	return time.Unix(sec, nano), nil
}

// request returns the request to a task's node. A log that was interrupted is resumed at from, if from is later than
// q.Since.
func (q *Query) request(taskID string, from time.Time) protocol.LogRequest {
	req := protocol.LogRequest{
		TaskID:  taskID,
		Stdout:  q.Stdout,
		Stderr:  q.Stderr,
		Follow:  q.Follow,
		Details: q.Details,
		Tail:    q.Tail,
	}
	since := q.Since
	if from.After(since) {
		since, req.Tail = from, "all"
	}
	if !since.IsZero() {
		req.Since = since.UTC().Format(time.RFC3339Nano)
	}
	return req
}
