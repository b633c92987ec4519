package dispatcher

import (
	"fmt"
	"net/http"
	"time"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/stream/upgrade"
)

// acceptUpgrade responds to an Upgrade request and takes the connection over from the HTTP server. The connection has a
// deadline of helloTimeout. After an error, the request is answered: the caller must not write to w.
func acceptUpgrade(w http.ResponseWriter) (*upgrade.Conn, error) {
	conn, err := upgrade.Hijack(w)
	if err != nil {
		err = explainedError{fmt.Errorf("the leader cannot take over the connection from its HTTP server: %w; "+
			"this is a bug in miniswarm, please report it", err)}
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return nil, err
	}
	_ = conn.SetDeadline(time.Now().Add(helloTimeout))
	if err := conn.Confirm(protocol.UpgradeStream); err != nil {
		conn.Close()
		return nil, fmt.Errorf("the connection broke while it was being set up: %w", err)
	}
	return conn, nil
}
