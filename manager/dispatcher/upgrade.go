package dispatcher

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// upgrade answers an Upgrade request and takes the connection over from the HTTP server. The connection has a deadline
// of helloTimeout. After an error, the request is answered: the caller must not write to w.
func upgrade(w http.ResponseWriter) (net.Conn, *bufio.Reader, error) {
	conn, rw, err := http.NewResponseController(w).Hijack()
	if err != nil {
		err = explainedError{fmt.Errorf("the leader cannot take over the connection from its HTTP server: %w; "+
			"this is a bug in miniswarm, please report it", err)}
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return nil, nil, err
	}
	_ = conn.SetDeadline(time.Now().Add(helloTimeout))
	_, err = fmt.Fprintf(conn,
		"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: %s\r\n\r\n", protocol.UpgradeStream)
	if err != nil {
		conn.Close()
		return nil, nil, fmt.Errorf("the connection broke while it was being set up: %w", err)
	}
	return conn, rw.Reader, nil
}
