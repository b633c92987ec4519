package engineclient

import (
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
)

func TestOldEngineGetsAnExecutableTmpfs(t *testing.T) {
	options := &mount.TmpfsOptions{SizeBytes: 4096, Mode: 0o700, Options: [][]string{{"exec"}}}
	mounts := []mount.Mount{{Type: mount.TypeTmpfs, Target: "/t", TmpfsOptions: options}, {Target: "/v"}}
	for version, want := range map[string]string{"1.41": "exec,mode=700,size=4096", "1.46": ""} {
		host := container.HostConfig{Mounts: mounts}
		adaptTmpfsForEngine(&host, version)
		err := checkMounts(host.Mounts, version)
		if err != nil || host.Tmpfs["/t"] != want || len(host.Mounts)+len(host.Tmpfs) != 2 || mounts[0].Target != "/t" {
			t.Errorf("%s: %v and %v, %v", version, host.Tmpfs, host.Mounts, err)
		}
	}
}
