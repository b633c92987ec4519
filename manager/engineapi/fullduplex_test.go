package engineapi

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"testing"
)

// The proxy may still read the request's body after the handler has returned, and would read the next request.
func TestEarlyResponseClosesTheConnection(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	conn, err := net.Dial("unix", w.socket)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	responses := bufio.NewReader(conn)
	ask := func(request string) *http.Response {
		t.Helper()
		if _, err := io.WriteString(conn, request); err != nil {
			t.Fatal(err)
		}
		resp, err := http.ReadResponse(responses, nil)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = io.Copy(io.Discard, resp.Body)
		return resp
	}
	if resp := ask(
		"POST /nothing HTTP/1.1\r\nHost: docker\r\nContent-Length: 0\r\n\r\n",
	); resp.StatusCode != http.StatusNotFound ||
		resp.Close {
		t.Errorf("without a body: %s, close %v", resp.Status, resp.Close)
	}
	// The body is longer than what a server discards to keep the connection.
	if resp := ask(
		"POST /nothing HTTP/1.1\r\nHost: docker\r\nContent-Length: 1048576\r\n\r\nthe beginning",
	); resp.StatusCode != http.StatusNotFound ||
		!resp.Close {
		t.Errorf("with a body on its way: %s, close %v", resp.Status, resp.Close)
	}
}
