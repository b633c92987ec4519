package proxyhost

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/base/pacing"
	"github.com/miniswarm/miniswarm/internal/https/proxy"
)

func TestShareOf(t *testing.T) {
	for node, want := range map[int64]int64{0: 0, 512: 128, 1024: 256, 2048: 512, 4096: 2048, 65536: 48128} {
		if got := shareOf(node<<20) >> 20; got != want {
			t.Errorf("of %d MiB, the proxy gets %d, want %d", node, got, want)
		}
	}
}

func TestRaiseOOMScore(t *testing.T) {
	path := filepath.Join(t.TempDir(), "oom_score_adj")
	for inherited, want := range map[string]string{"-1000\n": "-250", "-500\n": "-250", "-100": "-100", "300": "300"} {
		if err := os.WriteFile(path, []byte(inherited), 0o600); err != nil {
			t.Fatal(err)
		}
		raiseOOMScore(path)
		if got, _ := os.ReadFile(path); string(got) != want {
			t.Errorf("%q became %q, want %q", inherited, got, want)
		}
	}
}

// The estimates for these requests are far below the limit. Only the process's measurement shows that it is full.
func TestTheProcessMeasuresItsMemory(t *testing.T) {
	m := newMachine(t)
	m.memory.Store(128 << 20)
	m.startDaemon("1")
	m.serve("a")
	c, cookie := m.client(true), strings.Repeat("x", 60_000)
	defer c.CloseIdleConnections()
	for open := 0; ; open++ {
		req, _ := http.NewRequestWithContext(t.Context(), "GET", "https://example.com/hold", nil)
		req.Header.Set("Cookie", cookie)
		resp, err := c.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		if resp.StatusCode == http.StatusServiceUnavailable && open > 50 {
			return
		}
		if resp.StatusCode != http.StatusOK || open*len(cookie) > 32<<20 {
			t.Fatalf("with %d open requests: %s", open, resp.Status)
		}
	}
}

func TestProxiesShareTheLimit(t *testing.T) {
	m := newMachine(t)
	m.memory.Store(1 << 30)
	m.startDaemon("1")
	m.serve("a")
	m.hold(m.client(false))
	old := m.Status().PID
	m.startDaemon("2")
	m.awaitOther(old)
	m.stop()

	s := &supervisor{cfg: m.Host.cfg, changed: pacing.NewSignal(), memory: m.memory.Load}
	ctx, cancel := context.WithCancel(t.Context())
	defer s.readers.Wait()
	defer s.sockets.close()
	defer cancel()
	s.adopt(ctx)
	s.update(ctx, table{}, request{})
	used := []int64{s.processes[0].used, s.processes[1].used}
	s.update(ctx, table{}, request{})
	for i, p := range s.processes {
		if used[i] == 0 || p.memory != (proxy.Memory{Limit: 256 << 20, Others: used[1-i]}) {
			t.Errorf("the proxies use %v, and number %d has got %+v", used, i, p.memory)
		}
	}
}
