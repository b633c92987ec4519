package e2e

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/testkit/pebbletest"
)

// guideStep is a command of docs/guide.md, with the output that the page shows for it.
type guideStep struct{ host, command, output string }

var (
	consoleBlock = regexp.MustCompile("(?s)```console\n(.*?)```")
	// A command is the rest of a line after a prompt, or a here-document.
	promptedCommand = regexp.MustCompile(`(?m)^(vm\d|ci)[#$] (.*<<'END'\n(?s:.*?)\nEND$|.*)`)
)

func guideSteps(page string) (steps []guideStep) {
	for _, block := range consoleBlock.FindAllStringSubmatch(page, -1) {
		outputs := promptedCommand.Split(block[1], -1)[1:]
		for i, m := range promptedCommand.FindAllStringSubmatch(block[1], -1) {
			steps = append(steps, guideStep{strings.Replace(m[1], "ci", "vm1", 1), m[2], strings.TrimSpace(outputs[i])})
		}
	}
	return steps
}

// guideBackupCommands returns the commands of docs/backups.md with the changes that docs/guide.md lists.
func guideBackupCommands(t *testing.T) string {
	guide := readFile(t, "../../docs/guide.md")
	return strings.NewReplacer(
		"RESTIC_REPOSITORY=/media/backup/miniswarm", between(guide, "- Set `", "`"),
		between(guide, "- Omit `", "`"), "",
	).Replace(printedBlock(t, "backups.md", "restic init"))
}

// followGuide runs the commands of docs/guide.md on three hosts that are in no cluster. Pebble stands in for Let's
// Encrypt, the hosts' own /etc/hosts for DNS, a receiver for the chat, and vm1 for CI's machine.
func (s *shop) followGuide(t *testing.T) {
	const name = "shop.example.com"
	ca := pebbletest.Start(t, pebbletest.Options{Addr: s.MachineAddr(), HTTPPort: 80, Lifetime: 90 * 24 * time.Hour})
	ca.Point(t, name, s.hosts[2].Addr)
	var records string
	for _, h := range s.hosts {
		records += fmt.Sprintln(h.Addr, name)
	}
	owner := s.withEnv("VERSION=1", "DOCKER_BUILDKIT=0", "no_proxy=*", "RESTIC_CACHE_DIR="+t.TempDir(),
		"CURL_CA_BUNDLE="+fileWith(t, ca.IssuersPEM(t)))
	shell := func(host, command string) (string, error) {
		ctx, cancel := context.WithTimeout(t.Context(), releaseLimit)
		defer cancel()
		return owner.Output(ctx, host, "env", "--chdir", s.dir, "bash", "-e", "-o", "pipefail", "-c",
			"PATH="+filepath.Dir(s.binary)+":$PATH\n"+command)
	}
	for _, h := range s.hosts {
		if _, err := shell(h.Name, "printf '"+records+"' >>/etc/hosts"); err != nil {
			t.Fatal(err)
		}
	}

	// The hosts have no systemd, so a shell does what the unit says. TestSystemd runs the real one.
	unit := readFile(t, "../../cmd/miniswarm/internal/localdaemon/miniswarm-backup.service")
	asUnit := strings.ReplaceAll("set -a; . "+between(unit, "EnvironmentFile=", "\n")+"; eval miniswarm"+
		between(unit, `ExecStart="/usr/bin/miniswarm"`, "\n"), "/etc/miniswarm", s.keys)
	chat := startReceiver(t, s.testCluster)
	inLab := strings.NewReplacer(
		"192.168.1.10", s.hosts[0].Addr.String(),
		"--acme-email", "--acme-directory "+ca.Directory+" --acme-root "+fileWith(t, ca.Root)+" --acme-email",
		"https://chat.example.com/hooks/SECRET", chat.url,
		"sftp:backup@store.example.com:shop", s.repository,
		"/etc/miniswarm", s.keys,
		"/root/ci", "/run/keys/vm1.example.com",
		"/etc/ssh/ssh_host_ed25519_key.pub", "/run/keys/host.pub",
		"/root/known_hosts", "/run/keys/known_hosts",
		"/root/.ssh/authorized_keys", "/run/keys/user.pub",
		"systemctl start miniswarm-backup", asUnit,
		"systemctl enable --now miniswarm-backup.timer", "true",
	)
	page := inLab.Replace(readFile(t, "../../docs/guide.md"))
	if !strings.Contains(page, "--notify "+chat.url+" ") {
		t.Fatal("the page names another webhook than the one that the test replaces")
	}
	before, after, _ := strings.Cut(page, "[nightly backup commands]")
	backups := guideStep{host: "vm1", command: inLab.Replace(guideBackupCommands(t))}
	var token string
	for _, step := range slices.Concat(guideSteps(before), []guideStep{backups}, guideSteps(after)) {
		began, command := time.Now(), strings.ReplaceAll(step.command, "TOKEN", token)
		if step.output != "" { // the reader, too, tries again until the certificate is there
			eventually(t, command, stepTimeout, func() error {
				if out, err := shell(step.host, command); err != nil || strings.TrimSpace(out) != step.output {
					return fmt.Errorf("it prints %q (%v), and the page %q", out, err, step.output)
				}
				return nil
			})
		} else if out, err := shell(step.host, command); err != nil {
			t.Fatalf("%s# %s: %v\n%s", step.host, command, err, out)
		} else if strings.HasPrefix(command, "miniswarm token") {
			token = strings.TrimSpace(out)
		}
		t.Logf("%4.1f s %s# %.60s", time.Since(began).Seconds(), step.host, step.command)
	}

	s.waitAllReady(t)
	chat.await(t, "", "test")
	if orders := ca.Accepted(pebbletest.NewOrder); orders != 1 {
		t.Errorf("three nodes have made %d orders", orders)
	}
	if conn, err := net.DialTimeout("tcp", s.addr("vm1", 8000), askLimit); err == nil {
		conn.Close()
		t.Error("the shop is open to plain HTTP")
	}
	s.expectOutput(t, "with 1 volume, saved by vm1", "info")
	s.expectOutput(t, "stack deploy shop", "access", "log", "--who", "shop-ci")

	// The CA and the receiver end with this chapter, and the guide continues with the example as it is.
	s.miniswarm(t, "vm1", "access", "rm", "shop-ci")
	s.miniswarm(t, "vm1", "update", "--acme-email", "off", "--notify", "off")
	if err := os.Remove(filepath.Join(s.dir, ".env")); err != nil {
		t.Fatal(err)
	}
	s.write(t, "compose.yml", readFile(t, "../../examples/shop/compose.yml"))
}
