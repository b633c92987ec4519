package wireguard

import (
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/ingress/plan"
)

func TestNoKeyIsAnnouncedWithoutADevice(t *testing.T) {
	dir := t.TempDir()
	c := Config{StateDir: dir, RunDir: filepath.Join(dir, "file"), Logger: slog.New(slog.DiscardHandler)}
	if err := os.WriteFile(c.RunDir, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	tunnel, now := New(c), time.Unix(1e9, 0)
	defer tunnel.Close()
	self := plan.Node{ID: "a", WireGuard: &cluster.WireGuard{Public: netip.MustParseAddr("192.0.2.1")}}
	applyErr := tunnel.Apply(now, self, nil, 4790)
	if _, err := tunnel.Tick(now.Add(time.Minute)); err == nil || applyErr == nil {
		t.Fatal("a namespace was mounted below a file")
	}
	if key, restarted := tunnel.Status().Announce.Key, New(c).Status().Announce.Key; key != "" || restarted != "" {
		t.Errorf("the node announces %q, and %q after a restart", key, restarted)
	}
}
