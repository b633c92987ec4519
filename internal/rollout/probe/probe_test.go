package probe

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

func TestHandshakeIgnoresTheErrorPage(t *testing.T) {
	page := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "Client sent an HTTP request to an HTTPS server.", http.StatusBadRequest)
	})
	for want, server := range map[int]*httptest.Server{
		outcome.ExpectsTLS: httptest.NewTLSServer(page), outcome.NoConnection: httptest.NewServer(page),
	} {
		t.Cleanup(server.Close)
		dial := func(context.Context) (net.Conn, error) { return net.Dial("tcp", server.Listener.Addr().String()) }
		if got := Handshake(t.Context(), cluster.Domain{Name: "shop.test"}, []Dial{dial}); got != want {
			t.Errorf("%s: got %d, want %d", server.URL, got, want)
		}
	}
}
