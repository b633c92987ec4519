package e2e

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/lab"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

const lockedText = `Swarm is encrypted and needs to be unlocked before it can be used. ` +
	`Please use "docker swarm unlock" to unlock it.`

// Managers that restart are locked, but their containers keep running. A rotated unlock key reaches every manager, also
// one that joins later. When all managers lose power, their disks hold no secret in plain text. The heartbeat is slow
// here, so that a node may be locked for a while before it is set Down and its replicas move.
func TestAutolock(t *testing.T) {
	c := ownCluster(t, "autolock", lab.Options{Nodes: 4})
	ctx := t.Context()
	out := c.miniswarm(t, "vm1", "init", "--advertise-addr", "eth0", "--autolock", "--dispatcher-heartbeat", "10s")
	key := c.unlockKey(t)
	if !strings.Contains(out, "run the `miniswarm unlock`\ncommand and provide the following key:\n\n    "+key+"\n") {
		t.Errorf("init does not print the unlock key:\n%s", out)
	}
	join := []string{
		"join",
		"--token",
		strings.TrimSpace(c.miniswarm(t, "vm1", "token", "-q", "manager")),
		c.addr("vm1", 2377),
	}
	for _, host := range []string{"vm2", "vm3"} {
		c.miniswarm(t, host, join...)
	}
	c.managers, c.workers = []string{"vm1", "vm2", "vm3"}, nil
	c.waitAllReady(t)
	c.waitReachable(t, 3)
	const password = "horse-battery-staple-7"
	if _, err := c.swarm("vm1").SecretCreate(ctx, swarm.SecretSpec{
		Annotations: swarm.Annotations{Name: "pw"},
		Data:        []byte(password),
	}); err != nil {
		t.Fatal(err)
	}
	c.miniswarm(t, "vm1", "service", "create", "--detach", "--mode", "global", "--name", "g", "--publish", "8080:8000",
		"--publish", "8081:8001", c.witness+":1")
	before := c.waitRunning(t, "g", 3)
	c.waitRouted(t, before, 8080, "vm1", "vm2", "vm3")
	kept := dialOpenAll(t, 3, c.addr("vm1", 8081), c.addr("vm2", 8081), c.addr("vm3", 8081))

	t.Run("a killed manager restarts locked, its containers keep running", func(t *testing.T) {
		c.restartLocked(t, "vm3", c.KillDaemon)
		if out, err := c.tryDocker(t, "vm3", "service", "ls"); err == nil ||
			!strings.Contains(err.Error(), lockedText) {
			t.Errorf("service ls on a locked manager: %v %s", err, out)
		}
		if out, err := c.tryMiniswarm(t, "vm3", "leave"); err == nil ||
			!strings.Contains(err.Error(), "run 'miniswarm leave --force'") {
			t.Errorf("leave on a locked manager: %v %s", err, out)
		}
		for _, wrong := range []string{"SWMKEY-1-" + strings.Repeat("A", 43), "nonsense"} {
			if err := c.swarm("vm3").SwarmUnlock(ctx, swarm.UnlockRequest{UnlockKey: wrong}); err == nil {
				t.Errorf("the wrong key %s unlocked the manager", wrong)
			}
		}
		if _, err := ask(ctx, c.addr("vm3", 8080)); err != nil {
			t.Errorf("request to the published port of a locked manager: %v", err)
		}
		if err := kept.checkAlive(); err != nil {
			t.Errorf("open connections while the manager is locked: %v", err)
		}
		expectSameContainers(t, before, c.replicas(t, "g"))
		if said := c.run(ctx, t, "vm3", strings.NewReader(key+"\n"), "unlock"); said.code != 0 ||
			said.out+said.err != "" {
			t.Errorf("unlock: %+v", said)
		}
		c.waitAllReady(t)
		c.waitReachable(t, 3)
		expectSameContainers(t, before, c.waitRunning(t, "g", 3))
		if err := kept.checkAlive(); err != nil {
			t.Errorf("open connections after unlocking: %v", err)
		}
	})

	t.Run("a manager is off while the key is rotated", func(t *testing.T) {
		must(t, c.StopDaemon(ctx, "vm2"))
		old := key
		if said := c.miniswarm(t, "vm1", "unlock-key", "--rotate"); !strings.Contains(said,
			"Successfully rotated manager unlock key.") {
			t.Errorf("unlock-key --rotate printed: %s", said)
		}
		key = c.unlockKey(t)
		was := readFile(t, c.keyFile(t, "vm2"))
		c.expectLocked(t, "vm2", c.StartDaemon(ctx, "vm2"))
		if err := c.swarm("vm2").SwarmUnlock(ctx, swarm.UnlockRequest{UnlockKey: key}); err == nil {
			t.Error("the new key unlocked a manager that was off during the rotation")
		}
		c.unlock(t, "vm2", old)
		c.waitReachable(t, 3)
		c.waitResealed(t, "vm2", was)
		c.restartLocked(t, "vm2", c.KillDaemon)
		if err := c.swarm("vm2").SwarmUnlock(ctx, swarm.UnlockRequest{UnlockKey: old}); err == nil {
			t.Error("the old key still unlocks the manager")
		}
		c.unlock(t, "vm2", key)
		expectSameContainers(t, before, c.waitRunning(t, "g", 3))
	})

	t.Run("a manager joins, and leaves while it is locked", func(t *testing.T) {
		c.miniswarm(t, "vm4", join...)
		c.waitResealed(t, "vm4", "")
		c.restartLocked(t, "vm4", c.KillDaemon)
		c.unlock(t, "vm4", key)
		c.managers = append(c.managers, "vm4")
		c.waitAllReady(t)
		c.waitRunning(t, "g", 4)
		c.restartLocked(t, "vm4", c.StopDaemon)
		if said := c.miniswarm(t, "vm4", "leave", "--force"); strings.TrimSpace(said) != "Node left the cluster." {
			t.Errorf("leave printed: %s", said)
		}
		if left, err := c.taskContainers(ctx, "vm4", true); err != nil || len(left) > 0 {
			t.Errorf("%d containers are left, %v", len(left), err)
		}
		c.managers = c.managers[:3]
	})

	t.Run("all managers lose power", func(t *testing.T) {
		onAll(t, c.managers, func(host string) error { return c.Fail(ctx, host) })
		for _, host := range c.managers {
			h, err := c.Host(host)
			if err != nil {
				t.Fatal(err)
			}
			expectNoPlainText(t, filepath.Join(filepath.Dir(h.DaemonLog), "miniswarm"), password, join[2], key,
				"PRIVATE KEY-----")
			expectNoPlainText(t, h.DaemonLog, password, join[2], key)
		}
		onAll(t, c.managers, func(host string) error { return c.Start(ctx, host) })
		for _, host := range c.managers {
			c.expectLocked(t, host, nil)
			c.unlock(t, host, key)
		}
		eventually(t, "the service answers", stepTimeout, func() error {
			tasks, err := c.tasks(ctx, "g")
			if err != nil || len(tasks) < 3 {
				return fmt.Errorf("%d tasks, %w", len(tasks), err)
			}
			return wait.Within(ctx, time.Second, func() error { _, err := ask(ctx, c.addr("vm2", 8080)); return err })
		})
	})

	t.Run("autolock is turned off", func(t *testing.T) {
		c.miniswarm(t, "vm2", "update", "--autolock=false")
		eventually(t, "no manager's key file is locked", stepTimeout, func() error {
			for _, host := range c.managers {
				if strings.Contains(readFile(t, c.keyFile(t, host)), `"Locked":true`) {
					return fmt.Errorf("the key file of %s is still locked", host)
				}
			}
			return nil
		})
		must(t, c.KillDaemon(ctx, "vm3"))
		must(t, c.StartDaemon(ctx, "vm3"))
		c.waitReachable(t, 3)
	})
}

func (c *testCluster) unlockKey(t *testing.T) string {
	t.Helper()
	return strings.TrimSpace(c.miniswarm(t, "vm1", "unlock-key", "-q"))
}

// restartLocked ends a manager's daemon with end and starts it again, and waits until it reports that it is locked.
func (c *testCluster) restartLocked(t *testing.T, host string, end func(context.Context, string) error) {
	t.Helper()
	if err := end(t.Context(), host); err != nil {
		t.Fatal(err)
	}
	c.expectLocked(t, host, c.StartDaemon(t.Context(), host))
}

// expectLocked waits until a daemon reports that it is locked. err is the result of starting the daemon.
func (c *testCluster) expectLocked(t *testing.T, host string, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	eventually(t, host+" is locked", stepTimeout, func() error {
		info, err := c.swarm(host).Info(t.Context())
		if err != nil || info.Swarm.LocalNodeState != swarm.LocalNodeStateLocked {
			return fmt.Errorf("its state is %q: %w", info.Swarm.LocalNodeState, err)
		}
		if info.Swarm.ControlAvailable || info.Swarm.Error != lockedText {
			return fmt.Errorf("its Swarm info is %+v", info.Swarm)
		}
		return nil
	})
}

func (c *testCluster) unlock(t *testing.T, host, key string) {
	t.Helper()
	if err := c.swarm(host).SwarmUnlock(t.Context(), swarm.UnlockRequest{UnlockKey: key}); err != nil {
		t.Fatalf("unlock %s: %v", host, err)
	}
}

func (c *testCluster) keyFile(t *testing.T, host string) string {
	t.Helper()
	h, err := c.Host(host)
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Join(filepath.Dir(h.DaemonLog), "miniswarm", "raft.key")
}

// waitResealed waits until a manager has encrypted its data key with the current unlock key: the key file differs from
// was, is locked, and holds a single data key of 32 bytes, because older ones are deleted.
func (c *testCluster) waitResealed(t *testing.T, host, was string) {
	t.Helper()
	eventually(t, host+" has encrypted its data key", stepTimeout, func() error {
		now := readFile(t, c.keyFile(t, host))
		if now == was || !strings.Contains(now, `"Locked":true`) || len(between(now, `"Keys":"`, `"`)) > 100 {
			return fmt.Errorf("%s", now)
		}
		return nil
	})
}
