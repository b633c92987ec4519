package identity

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"github.com/miniswarm/miniswarm/internal/api/apierror"
)

// These paths are served to everybody, with or without a certificate.
const (
	RootPath  = "/ca/root"
	IssuePath = "/ca/issue"
)

// maxRequestBytes bounds the requests of anonymous callers. A real request is smaller than 4 KiB.
const maxRequestBytes = 64 << 10

// HandlerConfig configures NewHandler.
type HandlerConfig struct {
	Issuer Issuer
	// Guard identifies nodes that renew their certificates.
	Guard *Guard
	// Now is sent in the Date header, so that new nodes notice when the clocks differ. nil means time.Now.
	Now func() time.Time
	// Logger logs issued and refused certificates; nil means no logs.
	Logger *slog.Logger
}

type handler struct {
	HandlerConfig
}

// NewHandler returns the handler of [RootPath] and [IssuePath]. Managers serve it through [ServerTLS]. Clients need no
// certificate, but a certificate that they present is checked. The caller's http.Server sets the time limits.
func NewHandler(cfg HandlerConfig) (http.Handler, error) {
	if cfg.Issuer == nil || cfg.Guard == nil {
		return nil, errors.New("create the certificate handler: issuer and guard are required" + hintBug)
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	h := &handler{cfg}
	return http.HandlerFunc(h.serve), nil
}

func (h *handler) serve(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Date", h.Now().UTC().Format(http.TimeFormat))
	want := map[string]string{RootPath: http.MethodGet, IssuePath: http.MethodPost}[r.URL.Path]
	switch {
	case want == "":
		writeError(w, &StatusError{http.StatusNotFound, "page not found"})
	case r.Method != want:
		w.Header().Set("Allow", want)
		refusal := fmt.Sprintf("%s %s: only %s is allowed", r.Method, r.URL.Path, want)
		writeError(w, &StatusError{http.StatusMethodNotAllowed, refusal})
	case want == http.MethodGet:
		h.root(w)
	default:
		h.issue(w, r)
	}
}

func (h *handler) root(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "application/x-pem-file")
	_, _ = w.Write(h.Issuer.RootPEM()) // an error means that the client is gone
}

func (h *handler) issue(w http.ResponseWriter, r *http.Request) {
	var req IssueRequest
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxRequestBytes)).Decode(&req); err != nil {
		refusal := &StatusError{http.StatusBadRequest, "invalid certificate request: " + err.Error()}
		if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
			refusal.Status = http.StatusRequestEntityTooLarge
		}
		writeError(w, refusal)
		return
	}
	forwarded := req.Forwarded != nil
	peer, addr, err := h.requester(r, &req)
	if err != nil {
		if forwarded {
			h.Logger.Warn("forwarded certificate request refused", "addr", r.RemoteAddr, "err", err,
				"todo", "if this repeats, run 'miniswarm doctor' on the node at addr=, which forwarded the request")
		} else {
			h.Logger.Warn("certificate refused", "addr", r.RemoteAddr, "err", err, "todo", todoRefused)
		}
		writeError(w, err)
		return
	}
	resp, err := h.Issuer.Issue(r.Context(), req, peer, addr)
	if err != nil {
		h.Logger.Warn("certificate refused", "addr", addr, "err", err, "todo", todoAfterIssue(err))
		writeError(w, err)
		return
	}
	h.Logger.Info("certificate issued", "addr", addr, "node", resp.NodeID, "role", resp.Role, "renewal", peer != nil)
	writeJSON(w, http.StatusOK, resp)
}

const todoRefused = "if this repeats and the machine at addr= belongs in the cluster: if it is joining, " +
	"check its token ('miniswarm token worker'); if it has joined before, run 'miniswarm doctor' on it"

const todoNotIssued = "if this repeats, run 'miniswarm doctor' on this manager"

// todoAfterIssue returns the hint for an error of the issuer. A server error is not the requester's fault.
func todoAfterIssue(err error) string {
	if statusOf(err) >= http.StatusInternalServerError {
		return todoNotIssued
	}
	return todoRefused
}

// requester returns the node that requests a certificate, or nil for a new node, and the address that the request came
// from. For a forwarded request this is not the peer of the connection.
func (h *handler) requester(r *http.Request, req *IssueRequest) (*Identity, string, error) {
	forwarded := req.Forwarded
	req.Forwarded = nil // the issuer handles forwarded and direct requests alike
	if forwarded == nil {
		req.Current = Period{} // a node must not choose how long its next certificate is valid
	}
	if forwarded == nil && req.Token != "" {
		return nil, r.RemoteAddr, nil
	}
	identify := h.Guard.identify
	if forwarded == nil {
		identify = h.Guard.identifyRenewing
	}
	id, err := identify(r)
	switch {
	case err != nil && forwarded == nil && (r.TLS == nil || len(r.TLS.PeerCertificates) == 0):
		return nil, "", ErrInvalidToken // Swarm's response to a request without token and certificate
	case err != nil:
		return nil, "", err
	case forwarded == nil:
		req.Current = periodOf(r.TLS.PeerCertificates[0])
		return &id, r.RemoteAddr, nil
	case id.Role != Manager:
		return nil, "", forbidden("node %s is a %s, and only managers may forward requests", id.NodeID, id.Role)
	case req.Token != "":
		return nil, forwarded.Addr, nil
	case forwarded.Peer == nil:
		return nil, "", ErrInvalidToken
	case forwarded.Peer.ClusterID != id.ClusterID:
		return nil, "", forbidden("node %s belongs to cluster %s, this is cluster %s",
			forwarded.Peer.NodeID, forwarded.Peer.ClusterID, id.ClusterID)
	case h.Guard.removed(forwarded.Peer.NodeID):
		return nil, "", ErrRemoved
	}
	return forwarded.Peer, forwarded.Addr, nil
}

// writeError writes the error's text with its status.
func writeError(w http.ResponseWriter, err error) {
	apierror.Write(w, apierror.New(statusOf(err), "%v", err))
}

// statusOf returns the error's HTTP status, or 500 if the error has none.
func statusOf(err error) int {
	var coder interface{ StatusCode() int }
	switch {
	case errors.As(err, &coder):
		return coder.StatusCode()
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return http.StatusServiceUnavailable
	}
	return http.StatusInternalServerError
}
