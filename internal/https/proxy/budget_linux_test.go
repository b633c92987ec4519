package proxy

import (
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/stream/upstream"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

func TestDataInTheKernelKeepsAConnection(t *testing.T) {
	ln := must(net.Listen("tcp", "127.0.0.1:0"))
	defer ln.Close()
	peer := must(net.Dial("tcp", ln.Addr().String()))
	defer peer.Close()
	c := &clientConn{Cork: upstream.Cork{Conn: must(ln.Accept())}, accepted: time.Now()}
	defer c.Conn.Close()
	var b budget
	closable := func() bool {
		b.noteState(c, http.StateIdle)
		return b.takeIdle(time.Now().Add(time.Hour)) != nil
	}
	if !closable() {
		t.Error("a silent connection is kept")
	}
	must(peer.Write([]byte("G")))
	wait.For(t, "an unread request keeps the connection", func() bool { return !closable() })
	must(c.Read(make([]byte, 1)))
	if !closable() {
		t.Error("a connection that is silent again is kept")
	}
	_ = c.Conn.(*net.TCPConn).SetWriteBuffer(64 << 10)
	go func() { _, _ = c.Write(make([]byte, 16<<20)) }() // until Close
	wait.For(t, "an unsent response keeps the connection", func() bool { return !closable() })
}
