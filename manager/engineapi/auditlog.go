package engineapi

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/access/audit"
	"github.com/miniswarm/miniswarm/internal/access/caller"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
)

// headerLogin names the user of a request that a manager forwards. That manager always sets it, and the leader reads it
// only on the managers' port, so a client cannot choose it.
const headerLogin = "Miniswarm-Login"

func sendLogin(out *http.Request) {
	out.Header.Set(headerLogin, url.PathEscape(caller.Of(out.Context()).Login))
}

func withForwardedLogin(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		login, _ := url.PathUnescape(r.Header.Get(headerLogin))
		next.ServeHTTP(w, r.WithContext(caller.With(r.Context(), caller.Caller{Login: login})))
	})
}

// newAuditLog returns the audit log ('miniswarm access log') of the requests that this node receives. It sends its
// entries to the leader through the API.
func newAuditLog(f *forwarder) *audit.Log {
	state := func() (snap *cluster.Snapshot) {
		if c, err := f.local.Control(); err == nil {
			snap, _, _ = c.Stale()
		}
		return snap
	}
	return audit.New(state, func(ctx context.Context, lines []*cluster.AccessEntry) error {
		if _, err := f.local.Control(); err != nil && !errors.Is(err, apierror.ErrNotReady) {
			return nil // this node was demoted or has left, and no leader will listen to it
		}
		body, err := json.Marshal(lines)
		if err != nil {
			return err
		}
		r, err := http.NewRequestWithContext(ctx, http.MethodPost, api.AppendAuditLog.Path(), bytes.NewReader(body))
		if err != nil {
			return err
		}
		r.Header.Set("Content-Type", "application/json")
		response := httpapi.NewBufferedResponse()
		f.onLeader(takesJSON(appendAuditLog)).ServeHTTP(response, r)
		if response.Status != http.StatusNoContent {
			return response.Refusal()
		}
		return nil
	})
}

func appendAuditLog(c Manager, w http.ResponseWriter, r *http.Request, lines []*cluster.AccessEntry) error {
	_, err := c.Update(r.Context(), func(snap *cluster.Snapshot) (*cluster.Txn, error) {
		return audit.Append(snap, lines), nil
	})
	if err == nil {
		w.WriteHeader(http.StatusNoContent)
	}
	return err
}

// showAuditLog first stores the entries that this manager has buffered, so that users see what they have just done.
func showAuditLog(f *forwarder, log *audit.Log) http.Handler {
	show := f.onLeader(func(c Manager, w http.ResponseWriter, r *http.Request) error {
		snap, err := c.Read(r.Context())
		if err != nil {
			return err
		}
		return reply(w, http.StatusOK, api.AuditLogResponse{On: audit.IsOn(snap), Entries: audit.Entries(snap)})
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = log.Flush(r.Context()) // they are sent again later
		show.ServeHTTP(w, r)
	})
}

// markUnchanged tells the audit log whether an update has no effect. The last attempt of a transaction counts.
func markUnchanged(w http.ResponseWriter, unchanged bool) {
	if w.Header().Del(api.HeaderUnchanged); unchanged {
		w.Header().Set(api.HeaderUnchanged, "true")
	}
}
