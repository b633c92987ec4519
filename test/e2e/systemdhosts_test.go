package e2e

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/retry"
)

// bootedHosts are vm1 and vm2 of scripts/systemd-hosts.sh.
type bootedHosts struct {
	dir string // the hosts see it as /mnt
	pid string // of the script, whose network namespace has the switch
}

// bootHosts starts the hosts, and removes them when the test or its process ends.
func bootHosts(t *testing.T, dir string) *bootedHosts {
	h := &bootedHosts{dir: dir}
	var complaints bytes.Buffer
	cmd := exec.Command("../../scripts/systemd-hosts.sh", h.dir)
	cmd.Stderr = &complaints
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	said := bufio.NewReader(out)
	t.Cleanup(func() {
		in.Close()
		ended, _ := io.ReadAll(said)
		if err := cmd.Wait(); err != nil || len(ended) > 0 {
			t.Errorf("the hosts: %v\n%s%s", err, ended, &complaints)
		}
	})
	if line, _ := said.ReadString('\n'); line != "booting\n" {
		t.Fatalf("the hosts do not boot: %s", line)
	}
	h.pid = fmt.Sprint(cmd.Process.Pid)
	t.Cleanup(func() {
		if t.Failed() {
			h.showLogs(t)
		}
	})
	return h
}

func (h *bootedHosts) showLogs(t *testing.T) {
	for _, host := range []string{"vm1", "vm2"} {
		out, err := h.try(context.Background(), host, "journalctl -n 80 -u miniswarm -u docker")
		if err != nil {
			console := readFile(t, filepath.Join(h.dir, host+".console"))
			out = console[max(0, len(console)-4000):]
		}
		t.Logf("==> %s\n%s", host, out)
	}
}

// atSwitch runs a command of this machine in the hosts' network.
func (h *bootedHosts) atSwitch(ctx context.Context, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*stepTimeout)
	defer cancel()
	out, err := exec.CommandContext(ctx, "nsenter", append([]string{"--net", "--target", h.pid}, args...)...).
		CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%w\n%s", err, out)
	}
	return string(out), err
}

// try runs a script as root on a host, up to the first command that fails.
func (h *bootedHosts) try(ctx context.Context, host, script string) (string, error) {
	const prelude = "exec 2>&1; set -e; fails() { if \"$@\"; then echo \"$* has not failed\"; exit 1; fi; }\n"
	return h.atSwitch(ctx, "ssh", "-F", filepath.Join(h.dir, "ssh", "config"), host, prelude+script)
}

// run is like try, but ends the test if the script fails. Its output must have the parts.
func (h *bootedHosts) run(t *testing.T, host, script string, parts ...string) string {
	t.Helper()
	out, err := h.try(t.Context(), host, script)
	if err != nil {
		t.Fatalf("%s# %s: %v", host, script, err)
	}
	expectParts(t, out, parts...)
	return out
}

// await repeats a script until it succeeds.
func (h *bootedHosts) await(t *testing.T, host, script string) {
	t.Helper()
	eventually(t, host+"# "+script, 2*stepTimeout, func() error {
		_, err := h.try(t.Context(), host, script)
		if err != nil {
			retry.Sleep(t.Context(), 500*time.Millisecond) // logins take the processor from the hosts
		}
		return err
	})
}

// onBoth runs a script on both hosts at the same time.
func (h *bootedHosts) onBoth(t *testing.T, script string) {
	t.Helper()
	var first, second error
	var wg sync.WaitGroup
	wg.Go(func() { _, first = h.try(t.Context(), "vm1", script) })
	wg.Go(func() { _, second = h.try(t.Context(), "vm2", script) })
	wg.Wait()
	if err := errors.Join(first, second); err != nil {
		t.Fatalf("%s: %v", script, err)
	}
}

// awaitBoot waits until both hosts have booted, and /run no longer has the mark of a reboot.
func (h *bootedHosts) awaitBoot(t *testing.T) {
	t.Helper()
	for _, host := range []string{"vm1", "vm2"} {
		h.await(t, host, "test ! -e /run/rebooting; systemctl is-active multi-user.target")
	}
}

// askSite asks both hosts for the site, by its domain and by its published port.
func (h *bootedHosts) askSite(ctx context.Context) error {
	for _, addr := range []string{"192.168.77.11", "192.168.77.12"} {
		if _, err := h.atSwitch(ctx, "curl", "-q", "--noproxy", "*", "-fsSk", "--fail-early", "--max-time", "30",
			"--resolve", "shop.test:443:"+addr, "https://shop.test", "http://"+addr+":8000"); err != nil {
			return fmt.Errorf("ask %s: %w", addr, err)
		}
	}
	return nil
}

func (h *bootedHosts) awaitSite(t *testing.T) {
	t.Helper()
	h.await(t, "vm1", `test "$(miniswarm service ls --format '{{.Replicas}}' | xargs)" = '1/1 2/2'`)
	eventually(t, "the site answers", stepTimeout, func() error { return h.askSite(t.Context()) })
}
