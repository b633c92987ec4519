package upgrade

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
)

// Released nodes send and expect these bytes.
const (
	request  = "GET /a%2Fb HTTP/1.1\r\nHost: node\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\n"
	response = "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\n"
)

func TestAskKeepsWhatFollowsTheResponse(t *testing.T) {
	near, far := net.Pipe()
	defer near.Close()
	asked := make([]byte, len(request))
	go func() {
		defer far.Close()
		_, _ = io.ReadFull(far, asked)
		_, _ = io.WriteString(far, response+"early")
	}()
	stream, refusal, err := Ask(near, NewRequest(http.MethodGet, "node", "/a%2Fb"), "echo")
	if stream == nil {
		t.Fatal(refusal, err)
	}
	if got, _ := io.ReadAll(stream); string(got) != "early" || string(asked) != request {
		t.Errorf("sent %q, and read %q", asked, got)
	}
}

func TestHijackKeepsWhatFollowsTheRequest(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if conn, err := Hijack(w); err == nil {
			defer conn.Close()
			_ = conn.Confirm("echo")
			_, _ = io.Copy(conn, conn)
		}
	}))
	defer server.Close()
	conn, err := net.Dial("tcp", server.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_, _ = io.WriteString(conn, request+"early")
	if err := CloseWrite(conn); err != nil {
		t.Fatal(err)
	}
	if got, _ := io.ReadAll(conn); string(got) != response+"early" {
		t.Errorf("read %q", got)
	}
}
