package relay

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// Whatever answers without confirming the grant would take the client's requests for an administrator's.
func TestNothingPassesWithoutAConfirmation(t *testing.T) {
	for _, c := range []struct {
		status     int
		body, want string
	}{
		{http.StatusNotFound, `{"message":"page not found"}`, "too old"},
		{http.StatusNotFound, `{"message":"the cluster has no grant named ci"}`, "no grant named ci"},
		{http.StatusOK, "", "200 OK"},
	} {
		daemon := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(c.status)
			_, _ = io.WriteString(w, c.body)
		}))
		defer daemon.Close()
		conn, err := net.Dial("tcp", daemon.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		in, out := strings.NewReader("GET /swarm HTTP/1.1\r\nHost: x\r\n\r\n"), new(strings.Builder)
		err = Run(t.Context(), conn, "ci", in, out)
		if err == nil || !strings.Contains(err.Error(), c.want) || int64(in.Len()) != in.Size() || out.Len() > 0 {
			t.Errorf("%d %s: %v; %d bytes are unread, the client got %q", c.status, c.body, err, in.Len(), out)
		}
	}
}
