package relay

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Whatever responds without confirming the grant would take the client's requests for an administrator's.
func TestNothingPassesWithoutAConfirmation(t *testing.T) {
	dir, err := os.MkdirTemp("", "relay") // the path of a socket is short
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	for _, c := range []struct {
		status     int
		body, want string
	}{
		{http.StatusNotFound, `{"message":"the cluster has no grant named ci"}`, "no grant named ci"},
		{http.StatusOK, "", "200 OK"},
	} {
		socket := filepath.Join(dir, "s")
		daemon, err := net.Listen("unix", socket)
		if err != nil {
			t.Fatal(err)
		}
		after := make(chan []byte)
		go func() {
			conn, _ := daemon.Accept()
			defer conn.Close()
			in := bufio.NewReader(conn)
			_, _ = http.ReadRequest(in)
			response := http.Response{
				StatusCode: c.status, ContentLength: int64(len(c.body)), Body: io.NopCloser(strings.NewReader(c.body)),
			}
			_ = response.Write(conn)
			rest, _ := io.ReadAll(in)
			after <- rest
		}()
		var out strings.Builder
		err = Run(t.Context(), socket, "ci", "", strings.NewReader("GET /swarm HTTP/1.1\r\nHost: x\r\n\r\n"), &out)
		if rest := <-after; err == nil || len(rest) > 0 {
			t.Errorf("%d %s: %v; the daemon got %q", c.status, c.body, err, rest)
		}
		if got := out.String(); !strings.HasPrefix(got, "HTTP/1.1 403") || !strings.Contains(got, c.want) {
			t.Errorf("%d %s: the client got %q", c.status, c.body, got)
		}
		daemon.Close()
	}
}
