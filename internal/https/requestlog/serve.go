package requestlog

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/retry"
	"github.com/miniswarm/miniswarm/internal/network/domain"
)

// This file serves a node's HTTP access log to the leader, for "domain logs". A mark is an entry with only a time,
// which says that no earlier entry will follow. A notice is an entry that reports missing requests.

const (
	// Path is where a node takes a POST with a [Query].
	Path = "/domain-log"
	// Period is how often a daemon takes the requests from its proxies.
	Period = 250 * time.Millisecond
)

// Query chooses requests.
type Query struct {
	// Name is a domain, a domain with a path, or a service. The leader sets ServiceID and Host for the nodes.
	Name            string
	ServiceID, Host string    `json:",omitempty"`
	Since, Until    time.Time `json:",omitzero"`
	// Tail is how many of the requests so far are wanted. Nil: all.
	Tail   *int `json:",omitempty"`
	Follow bool `json:",omitempty"`
}

func (q *Query) matches(e Entry) bool {
	if e.Time.IsZero() { // a notice of the reader
		return true
	}
	return (q.Host == "" || e.Notice != "" || domain.Matches(strings.ToLower(q.Host), strings.ToLower(e.Host))) &&
		!e.Time.Before(q.Since) && (q.Until.IsZero() || e.Time.Before(q.Until))
}

// withTail passes what produce gives it on to each, or only the last n if n is not nil.
func withTail(n *int, each func(Entry), produce func(each func(Entry))) {
	if n == nil {
		produce(each)
		return
	}
	var last []Entry
	produce(func(e Entry) {
		if e.Time.IsZero() { // it is about the whole response
			each(e)
		} else if last = append(last, e); len(last) > *n {
			last = last[1:]
		}
	})
	for _, e := range last {
		each(e)
	}
}

// Serve responds to a Query on a node: the requests so far and a mark, and with Follow more of both. collect brings the
// files up to date.
func (f *Files) Serve(w http.ResponseWriter, r *http.Request, collect func(context.Context) error) {
	var q Query
	if err := json.NewDecoder(r.Body).Decode(&q); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	out, log, told := json.NewEncoder(w), reader{files: f, serviceID: q.ServiceID}, false
	send := func(e Entry) { _ = out.Encode(e) } // Flush fails too
	for tail := q.Tail; ; tail = nil {
		mark, err := time.Now(), collect(r.Context())
		if err != nil && !told {
			send(Entry{Notice: "requests are missing: " + err.Error()})
			told = true
		}
		withTail(tail, send, func(each func(Entry)) {
			err = log.read(func(e Entry) {
				if q.matches(e) {
					each(e)
				}
			})
		})
		if err != nil {
			send(Entry{Notice: "cannot read the log: " + err.Error()})
			return
		}
		send(Entry{Time: mark})
		if http.NewResponseController(w).Flush() != nil || !q.Follow || !retry.Sleep(r.Context(), Period) {
			return
		}
	}
}
