package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// A command logs in once, so that it works behind "ufw limit", and leaves nothing behind.
func TestACommandLogsInOnce(t *testing.T) {
	c := ownCluster(t, "logins", lab.Options{Nodes: 1, Managers: 1, Cluster: true})
	c.startSSHForKeys(t)
	c.giveKey(t, "ci", "--deploy", "staging")
	dir := filepath.Dir(writeFile(t, "compose.yml", "services: {web: {build: .}}"))

	// run runs a script with the program as $1, and checks how often it has logged in.
	run := func(t *testing.T, logins int, script string) string {
		t.Helper()
		count := func() int { return strings.Count(c.shell(t, "cat /run/keys/log"), "Accepted publickey") }
		before := count()
		out := c.withEnv("DOCKER_BUILDKIT=0").shell(t, `cd "$2"`+"\n"+script, c.binary, dir)
		if got := count() - before; got != logins {
			t.Errorf("%d logins instead of %d:\n%s\n%s", got, logins, script, out)
		}
		return out
	}
	expectNothingLeft := func(t *testing.T, printed string) {
		t.Helper()
		eventually(t, "ssh has ended", stepTimeout, func() error {
			if left := c.shell(t, "pgrep -ax ssh || true; pgrep -af 'miniswarm-ss[h]' || true"); left != "" {
				return fmt.Errorf("these run:\n%s", left)
			}
			return nil
		})
		for _, private := range regexp.MustCompile(`/tmp/miniswarm-ssh-\d+`).FindAllString(printed, -1) {
			c.shell(t, `test ! -e "$1"; test ! -e "$1.ended"`, private)
		}
	}
	defaults := c.shell(t, "cat /etc/ssh/ssh_config")
	configure := func(t *testing.T, settings string) {
		c.shell(t, `printf '%s\n' "$@" >/etc/ssh/ssh_config`, settings, defaults)
	}

	t.Run("a restricted key builds, pushes and deploys", func(t *testing.T) {
		for version := range 2 {
			dockerfile := fmt.Sprintf("FROM %s:1\nENV BUILD=%d\n", c.witness, version)
			if err := os.WriteFile(filepath.Join(dir, "Dockerfile"), []byte(dockerfile), 0o644); err != nil {
				t.Fatal(err)
			}
			run(t, 1, `"$1" -H ssh://ci stack deploy staging`)
		}
		expectNothingLeft(t, "")
	})
	t.Run("other commands", func(t *testing.T) {
		for _, command := range []string{
			"node ls", "service ls --stale", "top --once", "service exec staging_web /witness say hello",
		} {
			run(t, 1, `"$1" -H ssh://user `+command)
		}
		expectNothingLeft(t, "")
	})

	// The command gets a process group, as from a terminal, and Ctrl-C is not ignored as it is in the background.
	const forward = `rm -f out
setsid env --default-signal "$1" -H ssh://user service forward staging_web 9000:8000 >out 2>&1 &
command=$!
until grep -qs Forwarding out; do kill -0 $command; sleep 0.1; done
`
	for _, signal := range []string{"INT", "KILL"} {
		t.Run("after SIG"+signal, func(t *testing.T) {
			out := run(t, 1, forward+"pgrep -ax ssh; kill -s "+signal+" -- -$command; wait $command || true")
			expectParts(t, out, "/tmp/miniswarm-ssh-")
			expectNothingLeft(t, out)
		})
	}
	const request = `bash -c 'exec 3<>/dev/tcp/127.0.0.1/9000; printf "GET / HTTP/1.1\r\nHost: web\r\n\r\n" >&3
	head -n 1 <&3 >>answers; until test -e done; do sleep 0.1; done'`
	t.Run("more connections than MaxSessions", func(t *testing.T) {
		out := c.shell(t, `cd "$2"; : >answers; rm -f done
`+forward+`for n in $(seq 12); do `+request+` &
until test $(wc -l <answers) = $n; do kill -0 $!; sleep 0.1; done; done
touch done; kill $command; wait; cat answers`, c.binary, dir)
		if strings.Count(out, "200 OK") != 12 {
			t.Errorf("not all 12 connections were answered:\n%s", out)
		}
		expectNothingLeft(t, "")
	})
	t.Run("Ctrl-C while the other machine is silent", func(t *testing.T) {
		out := run(t, 1, `: >answers; rm -f done
`+forward+request+` &
until test -s answers; do kill -0 $!; sleep 0.1; done
master=$(pgrep -f '^ssh: .*mux')
kill -s STOP $master; kill -s INT $command
timeout 60 tail --pid $command -s 0.1 -f /dev/null && echo ended
kill -s CONT $master; touch done; wait`)
		expectParts(t, out, "ended")
		expectNothingLeft(t, "")
	})
	t.Run("a lost login is replaced", func(t *testing.T) {
		expectParts(t, run(t, 2, `: >answers; touch done
`+forward+`kill -s KILL $(pgrep -f '^ssh: .*mux')
while pgrep -x ssh -r RSD >/dev/null; do sleep 0.1; done
`+request+"\n"+request+"\nkill $command; wait; cat answers"), "200 OK")
		expectNothingLeft(t, "")
	})
	t.Run("the user's master is used and left", func(t *testing.T) {
		configure(t, "ControlMaster auto\nControlPath /run/keys/master\nControlPersist yes")
		run(t, 1, `"$1" -H ssh://user node ls; "$1" -H ssh://user node ls; ssh -O exit user`)
		expectNothingLeft(t, "")
	})
	t.Run("the user's master would not persist", func(t *testing.T) {
		configure(t, "ControlMaster auto\nControlPath /run/keys/master")
		run(t, 1, `"$1" -H ssh://user service exec staging_web /witness say hello`)
		expectNothingLeft(t, "")
	})
	t.Run("through a jump host", func(t *testing.T) {
		configure(t, "Host user\nProxyJump member@127.0.0.1\nHost *")
		run(t, 2, `"$1" -H ssh://user service exec staging_web /witness say hello`)
		expectNothingLeft(t, "")
	})
	t.Run("an unknown host key", func(t *testing.T) {
		configure(t, "UserKnownHostsFile /dev/null\nBatchMode no")
		for _, command := range []string{"node ls", "stack deploy staging", "token worker"} {
			expectParts(t, run(t, 0, `! "$1" -H ssh://user `+command), "Log in once with ssh", "known_hosts")
		}
		expectNothingLeft(t, "")
	})
}
