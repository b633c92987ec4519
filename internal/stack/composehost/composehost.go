// Package composehost is a node's side of a takeover: it finds, stops and restores a Docker Compose project.
// Package takeover makes the decisions.
package composehost

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/engine/engineclient"
	"github.com/miniswarm/miniswarm/internal/stack/replicastore"
	"github.com/miniswarm/miniswarm/internal/stack/takeover"
)

const maxRequest = 4 << 20

// Host serves the leader's requests.
type Host struct {
	Engine   engineclient.CopyEngine
	Replicas *replicastore.Store
	Records  *Records
	// ReportRoutes tells the leader at once which subnets the machine uses.
	ReportRoutes func(context.Context) error
}

// AddRoutes adds the node's routes.
func (h Host) AddRoutes(mux *http.ServeMux) {
	mux.Handle("POST "+takeover.PathFind, serve(h.find))
	mux.Handle("POST "+takeover.PathStop, serve(func(ctx context.Context, req api.TakeOverRequest) (any, error) {
		return nil, h.stop(ctx, req)
	}))
	mux.Handle("POST "+takeover.PathReturn, serve(h.goBack))
	mux.Handle("POST "+takeover.PathRestore, serve(h.restoreAll))
	mux.Handle("POST "+takeover.PathUndoRestore, serve(func(ctx context.Context, req api.TakeOverRequest) (any, error) {
		return nil, h.undoRestore(ctx, req)
	}))
}

func serve[Request, Response any](f func(context.Context, Request) (Response, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var req Request
		if err := json.NewDecoder(io.LimitReader(r.Body, maxRequest)).Decode(&req); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		switch response, err := f(r.Context(), req); {
		case errors.Is(err, engineclient.ErrUnavailable):
			http.Error(w, err.Error(), http.StatusBadGateway)
		case err != nil:
			http.Error(w, err.Error(), http.StatusConflict)
		default:
			httpapi.WriteJSON(w, http.StatusOK, response)
		}
	}
}
