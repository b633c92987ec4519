package audit

import (
	"bufio"
	"cmp"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/access/caller"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
)

// This file has the HTTP middleware that turns API requests into audit log entries. Each route has an action
// (actions.go), which describes it. A quiet action is logged only if it is refused, and a lasting one is logged as
// started. The log is on while the cluster has a grant: the permissions of a deploy key or read-only key.

// Handler logs the requests that next handles. Their paths must not have an API version.
func (l *Log) Handler(next http.Handler) http.Handler {
	mux := http.NewServeMux()
	add := func(route api.Route, a action) {
		mux.HandleFunc(string(route), func(w http.ResponseWriter, r *http.Request) {
			l.serve(route, a.refine(route, r), next, w, r)
		})
	}
	for route, a := range actions {
		add(route, a)
	}
	for _, route := range quietWrites {
		add(route, action{is: quiet})
	}
	add(otherRoutes, action{})
	return mux
}

func (l *Log) serve(route api.Route, a action, next http.Handler, w http.ResponseWriter, r *http.Request) {
	snap := l.state()
	if snap == nil || a.is&unlogged != 0 || !IsOn(snap) && a.is&ofGrants == 0 {
		next.ServeHTTP(w, r)
		return
	}
	r = r.WithContext(caller.WithLogin(r.Context()))
	subject := a.subject(snap, route, r) // afterwards the object may be gone
	var body head
	if a.is&(namedInBody|mayBeDry) != 0 && r.Body != nil {
		body.limit = httpapi.MaxBody
		r.Body = readCloser{io.TeeReader(r.Body, &body), r.Body}
	}
	response := &watchedResponse{ResponseWriter: w, refusal: head{limit: apierror.MaxBody}}
	response.mayRefuse = route == api.Check
	response.log = func() {
		if succeeded(response.status) && w.Header().Get(api.HeaderUnchanged) != "" {
			return
		}
		e := cluster.AccessEntry{Who: caller.Of(r.Context()).Name()}
		e.Result, e.Reason = a.result(response.status, response.refusal.bytes, r.Context().Err() != nil)
		if p := refusedIn(response); p != nil {
			e.Result, e.Reason = cluster.AccessRefused, word(p.Field)
			a.words, subject = "deploy "+p.Kind, p.Name
		}
		sent := decodeBody(body.bytes)
		dry := a.is&mayBeDry != 0 && sent.DryRun
		if (a.is&quiet != 0 || dry) && e.Result != cluster.AccessRefused || !IsOn(snap) && !carriedOut(&e) {
			return
		}
		if a.is&namedInBody != 0 {
			subject = sent.subject(route)
		}
		if e.What = strings.TrimSpace(a.words + " " + word(subject)); a.words == "" {
			e.What = word(r.Method) + " " + word(r.URL.Path)
		}
		l.add(e)
	}
	defer response.end() // also if the handler breaks the connection by a panic
	next.ServeHTTP(response, r)
	response.begin(http.StatusOK)
}

// result leaves out the message of an error, which may quote a secret value.
func (a action) result(status int, refusal []byte, clientLeft bool) (_ cluster.AccessResult, reason string) {
	switch {
	case status == 0:
		return cluster.AccessFailed, outcomeUnknown
	case succeeded(status) && a.is&lasting != 0:
		return cluster.AccessStarted, ""
	case succeeded(status):
		return cluster.AccessDone, ""
	}
	e := apierror.Read(status, refusal, "")
	if status == http.StatusForbidden || a.is&opens != 0 {
		return cluster.AccessRefused, word(cmp.Or(e.Field, e.Code))
	}
	if status == http.StatusServiceUnavailable || clientLeft && status >= http.StatusInternalServerError {
		return cluster.AccessFailed, outcomeUnknown // the change may have been proposed
	}
	return cluster.AccessFailed, word(cmp.Or(e.Code, strconv.Itoa(status)))
}

// refusedIn returns the first object that a key may not deploy. 'stack deploy' learns that from [api.Check], and stops.
func refusedIn(response *watchedResponse) *api.Problem {
	var checked api.CheckResponse
	if !response.mayRefuse || json.Unmarshal(response.refusal.bytes, &checked) != nil {
		return nil
	}
	for _, p := range checked.Problems {
		if apierror.KeyMayNot.Caused(&apierror.Error{Code: p.Code}) {
			return &p
		}
	}
	return nil
}

func succeeded(status int) bool { return status > 0 && status < http.StatusMultipleChoices }

type readCloser struct {
	io.Reader
	io.Closer
}

// head keeps the first bytes that are written to it.
type head struct {
	bytes []byte
	limit int
}

func (h *head) Write(p []byte) (int, error) {
	h.bytes = append(h.bytes, p[:min(len(p), h.limit-len(h.bytes))]...)
	return len(p), nil
}

// watchedResponse calls log once: when a success begins, because a stream may last for hours, or when an error has
// ended.
type watchedResponse struct {
	http.ResponseWriter
	log     func()
	status  int
	refusal head
	// mayRefuse is set if the body of a success can have refusals too. It is then treated like an error.
	mayRefuse bool
}

func (a *watchedResponse) isBuffered() bool { return a.mayRefuse || !succeeded(a.status) }

func (a *watchedResponse) begin(status int) {
	if a.status != 0 || status < http.StatusOK && status != http.StatusSwitchingProtocols {
		return
	}
	if a.status = status; !a.isBuffered() {
		a.log()
	}
}

func (a *watchedResponse) end() {
	if a.isBuffered() {
		a.log()
	}
}

func (a *watchedResponse) WriteHeader(status int) {
	a.begin(status)
	a.ResponseWriter.WriteHeader(status)
}

func (a *watchedResponse) Write(p []byte) (int, error) {
	if a.begin(http.StatusOK); a.isBuffered() {
		_, _ = a.refusal.Write(p)
	}
	return a.ResponseWriter.Write(p)
}

// Hijack is for [http.ResponseController], which finds the other abilities of the connection by Unwrap.
func (a *watchedResponse) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	a.begin(http.StatusSwitchingProtocols)
	return http.NewResponseController(a.ResponseWriter).Hijack()
}

func (a *watchedResponse) Unwrap() http.ResponseWriter { return a.ResponseWriter }
