package keepalive

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/stream/upgrade"
)

// Receiver is a manager's side. The zero value is ready for concurrent use.
type Receiver struct {
	last sync.Map // times by node id
}

// Last returns when a node's latest keepalive has arrived, zero if none has.
func (r *Receiver) Last(nodeID string) time.Time {
	stored, _ := r.last.Load(nodeID)
	at, _ := stored.(time.Time)
	return at
}

// Serve upgrades the request of an authenticated node, and receives its keepalives while they are needed.
func (r *Receiver) Serve(ctx context.Context, w http.ResponseWriter, nodeID string, needed func() bool) {
	upgraded, err := upgrade.Hijack(w)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	conn := withoutTLS(upgraded.Conn)
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	_ = conn.SetDeadline(time.Now().Add(Limit)) // it fails only if the connection is closed
	if upgraded.Confirm(protocol.UpgradeStream) != nil {
		return
	}
	for buf := make([]byte, 512); ; {
		if _, err := conn.Read(buf); err != nil || !needed() {
			return
		}
		r.last.Store(nodeID, time.Now())
	}
}
