package dockercli

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
)

// The registry responds only when it has been asked about both images.
func TestImagesOfAStackAreResolvedSideBySide(t *testing.T) {
	d := startOneService(t)
	var asked atomic.Int32
	both := make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.URL.Path, "/distribution/") {
			if asked.Add(1) == 2 {
				close(both)
			}
			select {
			case <-both:
			case <-r.Context().Done():
			}
		}
		d.ServeHTTP(w, r)
	}))
	defer server.Close()
	d.host = "tcp://" + server.Listener.Addr().String()
	file := filepath.Join(t.TempDir(), "compose.yml")
	text := "services: {a: {image: one}, b: {image: two}, c: {image: one}}"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if out := d.run("stack deploy -d -c " + file + " s"); strings.Contains(out, "error:") || asked.Load() != 2 {
		t.Errorf("%d questions; it printed:\n%s", asked.Load(), out)
	}
}
