package portforward

import (
	"context"
	"net"
	"net/http"
	"strconv"

	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/stream/upgrade"
)

const (
	// Pattern is the route of a [Handler] on a node.
	Pattern = "POST /tasks/{task}/ports/{port}"
	// protocol names the stream's protocol in HTTP.
	protocol = "miniswarm-forward/1"
	// maxConnections limits the forwarded connections of a node, so that streams remain for other commands.
	maxConnections = 256
)

// Handler is the node's side of 'service forward'. It connects to a port in a task's container, and relays the data
// over the upgraded HTTP connection. It never responds with 404, which a command of 0.10 takes for an old node.
type Handler struct {
	dial  func(ctx context.Context, task string, port uint16) (*net.TCPConn, error)
	slots chan struct{}
}

// NewHandler returns a Handler. dial connects to a port inside a task's container; its error is shown to the user.
func NewHandler(dial func(ctx context.Context, task string, port uint16) (*net.TCPConn, error)) *Handler {
	return &Handler{dial: dial, slots: make(chan struct{}, maxConnections)}
}

// ServeHTTP implements http.Handler.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	port, err := strconv.ParseUint(r.PathValue("port"), 10, 16)
	if err != nil || port == 0 || r.Header.Get("Upgrade") != protocol {
		apierror.Write(w, apierror.New(http.StatusBadRequest,
			"forwarding needs a port from 1 to 65535, and an upgrade to %s", protocol))
		return
	}
	select {
	case h.slots <- struct{}{}:
		defer func() { <-h.slots }()
	default:
		apierror.Write(w, apierror.New(http.StatusTooManyRequests,
			"its node forwards %d connections already, which is the limit; close some", maxConnections))
		return
	}
	conn, err := h.dial(r.Context(), r.PathValue("task"), uint16(port))
	if err != nil {
		apierror.Write(w, apierror.New(http.StatusConflict, "%s", err.Error()))
		return
	}
	stream, err := upgrade.Hijack(w)
	if err != nil {
		reset(conn)
		apierror.Write(w, apierror.New(http.StatusInternalServerError, "cannot upgrade the connection: %v", err))
		return
	}
	_ = stream.Confirm(protocol) // if this fails, so does the relay
	relay(r.Context(), conn, stream, false)
}
