package imagestore

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"os"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/image/storedimages"
)

// This file serves a manager's image store to other nodes. Any node may download a blob, report one as damaged, or ask
// which images are still needed. Managers also request an inventory (the list of blobs), or a hold: fetch the blobs of
// a push, and keep them until its commit.

// Handler serves [protocol.PathImages]. Its caller must keep workers from the paths that package protocol does not
// name.
func (s *Store) Handler() http.Handler {
	mux := http.NewServeMux()
	for pattern, serve := range map[string]func(http.ResponseWriter, *http.Request) error{
		"GET " + protocol.PathBlobs + "{digest}":    s.serveBlob,
		"POST " + protocol.PathDamaged + "{digest}": s.serveDamaged,
		"POST " + protocol.PathNeeded:               s.serveNeeded,
		"GET " + pathCopy + "{digest}":              s.serveBlob,
		"POST " + pathHold:                          s.serveHold,
		"POST " + pathInventory:                     s.serveInventory,
	} {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			var err error
			if digest := r.PathValue("digest"); digest != "" {
				err = checkBlobs(cluster.Blob{Digest: digest})
			}
			if err == nil {
				err = serve(w, r)
			}
			if err != nil {
				httpapi.WriteError(w, err)
			}
		})
	}
	return mux
}

func (s *Store) serveBlob(w http.ResponseWriter, r *http.Request) error {
	digest := r.PathValue("digest")
	f, err := os.Open(s.disk.path(digest))
	if errors.Is(err, fs.ErrNotExist) {
		return apierror.New(http.StatusNotFound, "manager %s has no blob %s", s.peers.name(s.cfg.NodeID), digest)
	}
	if err != nil {
		return s.withManagerName(err)
	}
	defer f.Close()
	w.Header().Set("Content-Type", "application/octet-stream")
	http.ServeContent(w, r, "", time.Time{}, f)
	return nil
}

// ServeChecked responds with a blob that is known to be right. If this manager lacks it or finds it damaged, it fetches
// it first. The request's path has the digest.
func (s *Store) ServeChecked(w http.ResponseWriter, r *http.Request, b cluster.Blob) error {
	if err := checkBlobs(b); err != nil {
		return err
	}
	if _, err := s.disk.verify(r.Context(), b.Digest); err != nil {
		return s.withManagerName(err)
	}
	if err := s.fetcher.ensure(r.Context(), b); err != nil {
		return err
	}
	return s.serveBlob(w, r)
}

func (s *Store) serveDamaged(w http.ResponseWriter, r *http.Request) error {
	digest := r.PathValue("digest")
	if _, err := os.Stat(s.disk.path(digest)); err == nil {
		s.suspects.Store(digest, nil)
		s.reconcileNow.Send()
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

func (s *Store) serveNeeded(w http.ResponseWriter, r *http.Request) error {
	var asked protocol.Images
	if err := readJSON(r, &asked); err != nil {
		return err
	}
	snap, err := s.read(r.Context())
	if err != nil {
		return err
	}
	httpapi.WriteJSON(w, http.StatusOK, protocol.Images{Images: storedimages.Needed(snap, asked.Images)})
	return nil
}

func (s *Store) read(ctx context.Context) (*cluster.Snapshot, error) {
	ctx, cancel := context.WithTimeout(ctx, stateTimeout)
	defer cancel()
	return s.cfg.State.Read(ctx)
}

func (s *Store) serveHold(w http.ResponseWriter, r *http.Request) error {
	var req holdRequest
	if err := readJSON(r, &req); err != nil {
		return err
	}
	result := make(chan error, 1)
	go func() { result <- s.hold(r.Context(), req) }()
	alive := time.NewTicker(time.Second)
	defer alive.Stop()
	for {
		select {
		case <-alive.C:
			_, _ = io.WriteString(w, "\n") // if the caller is gone, the request's context ends
			_ = http.NewResponseController(w).Flush()
		case err := <-result:
			var response holdResponse
			if err != nil {
				response.Error = apierror.Of(err)
				response.Status = response.Error.Status
			}
			_ = json.NewEncoder(w).Encode(response) // fails only if the caller is gone
			return nil
		}
	}
}

func (s *Store) serveInventory(w http.ResponseWriter, _ *http.Request) error {
	sizes, err := s.reportInventory()
	if err == nil {
		httpapi.WriteJSON(w, http.StatusOK, sizes)
	}
	return err
}

func readJSON(r *http.Request, v any) error {
	body, err := httpapi.ReadBody(r)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(body, v); err != nil {
		return apierror.BadRequest("invalid request: %v", err)
	}
	return nil
}
