package doctor

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/system"
)

func TestEngineDirsWithTheContainerdStore(t *testing.T) {
	const store, service = "io.containerd.snapshotter.v1", "/run/containerd/containerd.sock"
	for _, tc := range []struct{ driver, socket, config, want string }{
		{"", service, "", "/data"},
		{store, "/var/run/docker/containerd/containerd.sock", "", "/data"},
		{store, service, "#root = \"/no\"\n[plugins.x]\nroot = \"/no\"", "/var/lib/containerd /data"},
		{store, service, "version = 2\nroot = '/big'\n[grpc]", "/big /data"},
	} {
		config := filepath.Join(t.TempDir(), "config.toml")
		if err := os.WriteFile(config, []byte(tc.config), 0o600); err != nil {
			t.Fatal(err)
		}
		info := system.Info{DockerRootDir: "/data", DriverStatus: [][2]string{{"driver-type", tc.driver}},
			Containerd: &system.ContainerdInfo{Address: tc.socket}}
		if got := strings.Join(engineDirs(info, config), " "); got != tc.want {
			t.Errorf("%+v: got %s", tc, got)
		}
	}
}
