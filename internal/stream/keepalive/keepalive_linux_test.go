package keepalive

import (
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/stream/upgrade"
	"github.com/miniswarm/miniswarm/internal/testkit/pipenet"
)

func TestKeepalivesEndWithAnyProcess(t *testing.T) {
	var r Receiver
	received := make(chan struct{})
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		defer close(received)
		r.Serve(t.Context(), w, "n1", func() bool { received <- struct{}{}; return true })
	}))
	defer server.Close()
	config := server.Client().Transport.(*http.Transport).TLSClientConfig
	conn, err := tls.Dial("tcp", server.Listener.Addr().String(), config)
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := upgrade.Ask(conn, upgrade.NewRequest(http.MethodGet, "m", Path), protocol.UpgradeStream); err != nil {
		t.Fatal(err)
	}
	container := exec.CommandContext(t.Context(), "sleep", "600")
	if err := container.Start(); err != nil {
		t.Fatal(err)
	}
	if err := Send(conn, []int{os.Getpid(), container.Process.Pid}); err != nil {
		t.Fatal(err)
	}
	count := 0
	for range received {
		if count++; count == 3 {
			_ = container.Process.Kill()
			_ = container.Wait()
		}
	}
	// One read may have what was sent before the exit, and one what the shell had already decided to send.
	if count < 3 || count > 5 || r.Last("n1").IsZero() || !r.Last("n2").IsZero() {
		t.Errorf("received %d keepalives, the last at %v; the process exited after 3", count, r.Last("n1"))
	}
}

func TestManagerEndsKeepalives(t *testing.T) {
	for neededFor, want := range map[time.Duration]time.Duration{
		10 * time.Second: 7 * time.Second, time.Hour: 56 * time.Second,
	} {
		synctest.Test(t, func(t *testing.T) {
			var r Receiver
			began, l := time.Now(), pipenet.Listen()
			server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				r.Serve(t.Context(), w, "n1", func() bool { return time.Since(began) < neededFor })
			})}
			go func() { _ = server.Serve(l) }()
			defer server.Close()
			conn, err := l.Dial(t.Context(), "", "")
			if err == nil {
				_, _, err = upgrade.Ask(conn, upgrade.NewRequest(http.MethodGet, "m", Path), protocol.UpgradeStream)
			}
			for ; err == nil; time.Sleep(7 * time.Second) {
				_, err = conn.Write([]byte("\n"))
			}
			if got := r.Last("n1").Sub(began); got != want {
				t.Errorf("the last keepalive counted after %s, want %s", got, want)
			}
		})
	}
}
