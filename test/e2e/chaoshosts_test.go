package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

var chaosHosts = []string{"vm1", "vm2", "vm3"}

// chaosLauncher stands in for the miniswarm command. Of a lab host's files, only /etc is its own and outlasts a boot.
// There, each host has its own copy of miniswarm, and a link that gives it a /srv on its own disk.
const chaosLauncher = `#!/bin/sh -e
[ -e /etc/chaos-binary ] || exec %q "$@"
if [ "$1" = daemon ] && ! [ /srv -ef /etc/chaos-disk/srv ]; then
	mkdir -p /etc/chaos-disk/srv
	mount --bind /etc/chaos-disk/srv /srv
fi
exec /etc/chaos-binary "$@"
`

// startChaosHosts returns three hosts of 1 GiB that run a binary, and whose disks lose what was not synced.
func startChaosHosts(t *testing.T, binary string, speed lab.DiskSpeed) *testCluster {
	// Another program writes the script. If this one did, a child that it forks meanwhile would keep the file busy.
	launcher := filepath.Join(t.TempDir(), "miniswarm")
	source := writeFile(t, "launcher", fmt.Sprintf(chaosLauncher, binary))
	if out, err := exec.CommandContext(t.Context(), "install", source, launcher).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	c := soleCluster(t, "chaos", lab.Options{
		Memory: 1 << 30, DiskMiB: 4 << 10, EngineOnDisk: true, DiskSpeed: speed, MiniswarmBinary: launcher,
	})
	c.managers, c.workers = chaosHosts, nil
	c.onAll(t, func(ctx context.Context, host string) error {
		if _, err := c.Output(ctx, host, "ln", "-s", filepath.Join(c.Dir(), host, "disk"), "/etc/chaos-disk"); err != nil {
			return err
		}
		return c.installBinary(ctx, host, binary)
	})
	return c
}

// others returns all hosts but one, whatever their roles.
func (c *chaos) others(host string) []string {
	return slices.DeleteFunc(slices.Clone(chaosHosts), func(other string) bool { return other == host })
}

// joiningRole is the role of all nodes but the first.
func (c *chaos) joiningRole() string {
	if len(c.workers) > 0 {
		return "worker"
	}
	return "manager"
}

func (c *chaos) joinOthers() {
	token := strings.TrimSpace(c.miniswarm(c.t, "vm1", "token", "--quiet", c.joiningRole()))
	for _, host := range c.others("vm1") {
		// A script with an upgrade begins with the latest release, which cannot choose between two interfaces.
		c.miniswarm(c.t, host, c.withDataPath("join", "--advertise-addr", "eth0", "--token", token, c.addr("vm1", 2377))...)
	}
	c.waitAllReady(c.t)
}

// installBinary restarts the daemon of a host that has the chaosLauncher with another binary.
func (c *testCluster) installBinary(ctx context.Context, host, binary string) error {
	const script = `install "$0" /etc/chaos-binary.new && mv /etc/chaos-binary.new /etc/chaos-binary`
	if _, err := c.Output(ctx, host, "sh", "-c", script, binary); err != nil {
		return err
	}
	return inTurn(c.StopDaemon, c.StartDaemon)(ctx, host)
}

// discardDisk gives a host that is off an empty disk at its next boot.
func (c *testCluster) discardDisk(_ context.Context, host string) error {
	return os.Remove(filepath.Join(c.Dir(), host, "miniswarm.img"))
}

type hostAction = func(ctx context.Context, host string) error

func inTurn(actions ...hostAction) hostAction {
	return func(ctx context.Context, host string) error {
		for _, action := range actions {
			if err := action(ctx, host); err != nil {
				return err
			}
		}
		return nil
	}
}
