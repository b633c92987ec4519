package volumehost

import (
	"bytes"
	"net"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
)

// lingeringConn does not tell the node that the leader has closed it.
type lingeringConn struct{ net.Conn }

func (c lingeringConn) Close() error { return c.SetDeadline(time.Now()) }

func TestAVolumeIsFreeWhenTheLastResponseArrives(t *testing.T) {
	w := newWorld(t)
	w.wrap = func(_ string, conn net.Conn) net.Conn {
		t.Cleanup(func() { conn.Close() })
		return lingeringConn{conn}
	}
	must(t, errOf(w.Copy(t.Context(), aToB("1"), nil)))
	var archive bytes.Buffer
	must(t, errOf(w.Export(t.Context(), "b", volumecopy.Export{ID: "e", Volume: "db", Standby: true}, &archive, nil)))
	must(t, w.importOnB(&archive, volumecopy.Import{}))
	must(t, errOf(w.Copy(t.Context(), aToB("2"), nil)))
}
