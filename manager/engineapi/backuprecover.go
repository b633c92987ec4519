package engineapi

import (
	"encoding/base64"
	"encoding/json"
	"net/http"
	"strings"

	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/manager/backup"
)

// backupCluster streams an encrypted backup. An error after the first byte breaks the connection: the reader of a
// backup notices that its end is missing.
func (s *Server) backupCluster(w http.ResponseWriter, r *http.Request) error {
	var req backup.Request
	if err := httpapi.ReadJSON(r, &req); err != nil {
		return err
	}
	out := &backupWriter{w: w}
	err := s.cfg.Local.Backup(r.Context(), req.Secret, out)
	if err != nil && out.started {
		s.cfg.Logger.Warn("backup failed", "err", err, "todo", "the backup is incomplete; make a new one")
		panic(http.ErrAbortHandler)
	}
	return err
}

// backupWriter writes the header of the response with the first byte.
type backupWriter struct {
	w       http.ResponseWriter
	started bool
}

// Write implements io.Writer.
func (b *backupWriter) Write(p []byte) (int, error) {
	if !b.started {
		b.started = true
		b.w.Header().Set("Content-Type", "application/octet-stream")
		b.w.WriteHeader(http.StatusOK)
	}
	return b.w.Write(p)
}

// recoverCluster creates a cluster of this machine alone, from a backup in the body or from the machine's own disk. The
// parameters, among them the secret of the backup, are in a header, like credentials for registries.
func (s *Server) recoverCluster(w http.ResponseWriter, r *http.Request) error {
	var req backup.RecoverRequest
	raw, err := base64.URLEncoding.DecodeString(r.Header.Get(backup.RecoverHeader))
	if err == nil {
		err = json.Unmarshal(raw, &req)
	}
	if err != nil { // the error must not repeat the header, which has a secret
		return apierror.BadRequest("the header %s must be JSON in base64", backup.RecoverHeader)
	}
	req.Trial = strings.HasSuffix(r.URL.Path, "/trial")
	report, err := s.cfg.Local.Recover(r.Context(), req, r.Body)
	if err != nil {
		return httpapi.OwnTimeout(err)
	}
	return reply(w, http.StatusOK, report)
}

// rejoinCluster tells this node a new address of its cluster's managers.
func (s *Server) rejoinCluster(w http.ResponseWriter, r *http.Request) error {
	var req backup.RejoinRequest
	if err := httpapi.ReadJSON(r, &req); err != nil {
		return err
	}
	if err := s.cfg.Local.Rejoin(r.Context(), req.Addr); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}
