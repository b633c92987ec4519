package leaderconn

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/miniswarm/miniswarm/cluster/protocol"
)

// Managers use Go's HTTP server with TLS, so this test does too, on loopback.
func TestOpenOverTLS(t *testing.T) {
	response := make(chan http.HandlerFunc, 1)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != protocol.PathSession || r.Header.Get("Upgrade") != protocol.UpgradeStream ||
			r.Header.Get("Connection") != "Upgrade" {
			t.Errorf("request %s with %v", r.URL, r.Header)
		}
		(<-response)(w, r)
	}))
	server.TLS = &tls.Config{NextProtos: []string{"http/1.1"}}
	server.StartTLS()
	defer server.Close()
	addr := server.Listener.Addr().String()
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		return (&tls.Dialer{Config: server.Client().Transport.(*http.Transport).TLSClientConfig}).DialContext(ctx,
			"tcp", addr)
	}

	response <- func(w http.ResponseWriter, _ *http.Request) {
		conn, rw, err := w.(http.Hijacker).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		defer conn.Close()
		// On a busy connection the first message may arrive together with the response.
		const response = "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: %s\r\n\r\n"
		fmt.Fprintf(conn, response+"{\"StatusAck\":{\"Seq\":7}}\n", protocol.UpgradeStream)
		line, err := rw.ReadString('\n')
		fmt.Fprintf(conn, "{\"StatusAck\":{\"Seq\":%d}}\n", len(line))
		if err != nil {
			t.Error(err)
		}
	}
	s, err := Open(t.Context(), dial, addr, protocol.PathSession)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	SetUserTimeout(s, 1234*time.Millisecond)
	raw, err := s.Conn.(*tls.Conn).NetConn().(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	_ = raw.Control(func(fd uintptr) {
		if ms, err := unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT); err != nil || ms != 1234 {
			t.Errorf("TCP_USER_TIMEOUT is %d, %v", ms, err)
		}
	})
	if _, err := s.Write([]byte("1234\n")); err != nil {
		t.Fatal(err)
	}
	dec := json.NewDecoder(bufio.NewReader(s))
	for _, want := range []uint64{7, 5} {
		var m protocol.ToAgent
		if err := dec.Decode(&m); err != nil || m.StatusAck == nil || m.StatusAck.Seq != want {
			t.Fatalf("got %+v, %v", m, err)
		}
	}

	for _, tt := range []struct {
		response http.HandlerFunc
		want     string
	}{
		{func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set(protocol.HeaderLeader, "10.0.0.9:2377")
			w.WriteHeader(http.StatusMisdirectedRequest)
		}, "says that the leader is 10.0.0.9:2377"},
		{func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusMisdirectedRequest) },
			"does not know of a leader"},
		{func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, "this node was removed", http.StatusForbidden)
		}, "refuses the connection: this node was removed"},
		{func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, `{"message":"not now"}`, http.StatusServiceUnavailable)
		}, "refuses the connection: not now"},
		{func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) },
			"refuses the connection: 503 Service Unavailable"},
	} {
		response <- tt.response
		if s, err := Open(t.Context(), dial, addr, protocol.PathSession); err == nil ||
			!strings.Contains(err.Error(), tt.want) {
			t.Errorf("got %v, %v; want %s", s, err, tt.want)
		}
	}
	refuse := func(context.Context, string) (net.Conn, error) { return nil, unix.ECONNREFUSED }
	if _, err := Open(t.Context(), refuse, addr, protocol.PathSession); err == nil ||
		!strings.Contains(err.Error(), "cannot reach manager "+addr) {
		t.Errorf("no manager at the address: %v", err)
	}
}
