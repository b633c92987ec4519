package e2e

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// cleanRoot makes /run/root on a host. It has the distribution's programs, but no packages, no Go and no checkout.
// What is written there stays in the host's memory.
const cleanRoot = `
rm /run/miniswarm.sock
mkdir /run/root /run/upper /run/work
cd /run/root
mkdir -p usr etc proc sys dev run tmp var/log var/lib/dpkg/info var/lib/dpkg/updates
mount -t overlay -o lowerdir=/usr,upperdir=/run/upper,workdir=/run/work overlay usr
mount -t tmpfs tmpfs usr/local
rm -f usr/sbin/policy-rc.d
for dir in proc sys dev run; do mount --bind /$dir $dir; done
for dir in bin sbin lib lib64; do ln -s usr/$dir $dir; done
ln -s ../run var/run
cp -a /etc/alternatives /etc/hosts /etc/resolv.conf etc
echo root:x:0:0::/:/bin/sh >etc/passwd
printf 'root:x:0:\ndocker:x:4242:\n' >etc/group
touch var/lib/dpkg/status
cp "$1"/*.deb tmp
`

// shell runs a script on vm1 and returns all its output. If the script fails, the test ends.
func (c *testCluster) shell(t *testing.T, script string, args ...string) string {
	t.Helper()
	return c.runOn(t, "vm1", append([]string{"sh", "-ec", "exec 2>&1\n" + script, "sh"}, args...)...)
}

func expectParts(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing in:\n%s", part, text)
		}
	}
}

// packagesOnce makes the .deb of the versions 1.0.0 and 1.0.1, and returns their directory.
var packagesOnce = sync.OnceValues(func() (string, error) {
	built, err := builtOnce()
	if err != nil {
		return "", err
	}
	dir, binary := filepath.Join(built, "packages"), filepath.Join(built, "miniswarm")
	for _, version := range []string{"v1.0.0", "v1.0.1"} {
		cmd := exec.Command("go", "-C", "../../packaging", "run", ".", "-version", version,
			"-formats", "deb", "-native", binary, "-out", dir, runtime.GOARCH+"="+binary)
		if out, err := cmd.CombinedOutput(); err != nil {
			return "", fmt.Errorf("make the package: %w\n%s", err, out)
		}
	}
	return dir, nil
})

// Without systemd, the package is installed in a clean root, runs a service, and is upgraded, removed and purged.
func TestPackage(t *testing.T) {
	c := ownCluster(t, "package", lab.Options{Nodes: 1})
	must(t, c.StopDaemon(t.Context(), "vm1"))
	dir, err := packagesOnce()
	if err != nil {
		t.Fatal(err)
	}
	t.Run("make install", func(t *testing.T) {
		expectParts(t, c.shell(t, `cp ../../Makefile "$1"; cd "$1"; mkdir bin; ln -s "$2" bin/miniswarm
			make -s install DESTDIR="$1/root"
			root/usr/local/bin/miniswarm --version
			cat root/usr/local/lib/systemd/system/miniswarm.service
			make -s uninstall DESTDIR="$1/root"
			! find root -type f | grep .`, t.TempDir(), c.binary), `ExecStart="/usr/local/bin/miniswarm"`)
	})
	c.shell(t, cleanRoot, dir)
	run := func(script string) string {
		t.Helper()
		return c.shell(t, `chroot /run/root env -i PATH=/usr/bin:/usr/sbin sh -ec "$1"`, script)
	}

	expectParts(t, run("dpkg -i /tmp/miniswarm_1.0.0_*.deb; dpkg -L miniswarm; ! miniswarm node ls"),
		"/man1/miniswarm-service-create.1.gz", "/system/miniswarm.service", "/vendor-completions/_miniswarm",
		"/system/miniswarm.socket", "/doc/miniswarm/THIRD-PARTY-NOTICES",
		"run 'miniswarm start'")
	expectParts(t, run("! MINISWARM_SOCKET_GROUP=nobodies miniswarm start"), "exited immediately", "no such group")
	run(`echo MINISWARM_LOG_FORMAT=json >>/etc/default/miniswarm
		miniswarm init --advertise-addr eth0 --dispatcher-heartbeat 20s
		echo 'services: {web: {image: "` + c.witness + `:1", ports: ["80:8000"], deploy: {replicas: 2}}}' |
			miniswarm stack deploy --timeout 90s -c - shop`)
	eventually(t, "the service answers", stepTimeout, func() error {
		_, err := ask(t.Context(), c.addr("vm1", 80))
		return err
	})
	before := c.replicas(t, "shop_web")
	if len(before) != 2 {
		t.Fatalf("replicas: %v", before)
	}
	expectParts(t, run("stat -c '%G %a' /run/miniswarm.sock"), "docker 660")
	expectParts(t, run("miniswarm start; ! miniswarm --host /run/other.sock stop"),
		"already running", "only for this machine's daemon")

	t.Run("ssh", func(t *testing.T) { testSSH(t, c) })

	p := startProbe(t, c.addr("vm1", 80))
	run("dpkg -i /tmp/miniswarm_1.0.1_*.deb")
	if starts := run(`grep -c '"msg":"daemon started"' /var/log/miniswarm.log`); starts != "2\n" {
		t.Errorf("starts of the daemon with the changed settings: %s", starts)
	}
	run("dpkg -r miniswarm; test ! -e /usr/bin/miniswarm; test ! -e /run/miniswarm.pid")
	expectParts(t, run("dpkg -i /tmp/miniswarm_1.0.1_*.deb; miniswarm start"), "This machine is part of a cluster.")
	eventually(t, "the manager has the service", stepTimeout, func() error {
		if out := run("miniswarm service ls || true"); !strings.Contains(out, "2/2") {
			return fmt.Errorf("service ls prints %s", out)
		}
		return nil
	})
	p.expectNoFailures(t, "upgrade, removal and installation")
	expectSameContainers(t, before, c.replicas(t, "shop_web"))

	expectParts(t, run("miniswarm leave --force; dpkg -P miniswarm"), "apt purge miniswarm")
	if left := run("find /etc /var /run/upper -name '*miniswarm*' ! -type c"); left != "" {
		t.Errorf("left after the purge:\n%s", left)
	}
}

// startSSH starts sshd on a host's loopback. The user member is in the socket's group, and guest is not. Each host has
// its own /etc and /run.
const startSSH = `
mkdir -p /run/sshd /run/keys /etc/ssh
cd /run/keys
ssh-keygen -q -t ed25519 -N '' -f host
ssh-keygen -q -t ed25519 -N '' -f user
printf '%s::/run/keys:/bin/sh\n' 'member:*:4242:4242' 'guest:*:4243:4243' 'sshd:*:4244:4244' >>/etc/passwd
echo "127.0.0.1 $(cat host.pub)" >known
printf '%s\n' 'IdentityFile /run/keys/user' 'IdentitiesOnly yes' 'UserKnownHostsFile /run/keys/known' 'BatchMode yes' \
	>/etc/ssh/ssh_config
"$(command -v sshd)" -f /dev/null -h /run/keys/host -E /run/keys/log -o ListenAddress=127.0.0.1 \
	-o AuthorizedKeysFile=/run/keys/user.pub -o PasswordAuthentication=no
`

// testSSH uses the cluster as from a laptop.
func testSSH(t *testing.T, c *testCluster) {
	c.shell(t, startSSH)
	eventually(t, "sshd answers", stepTimeout, func() error {
		_, err := c.Output(t.Context(), "vm1", "ssh", "member@127.0.0.1", "true")
		return err
	})
	for command, want := range map[string]string{
		"node ls":                  "Leader",
		"service ls --stale":       "shop_web",
		"token worker":             "SWMTKN",
		"metrics":                  "miniswarm_raft",
		"service explain shop_web": "vm1",
		"service exec shop_web.1 /witness say hello":          "hello",
		"service run --entrypoint /witness shop_web say once": "once",
	} {
		expectParts(t, c.shell(t, `"$1" --host ssh://member@127.0.0.1 `+command, c.binary), want)
	}
	expectParts(t, c.shell(t, `! "$1" --host ssh://guest@127.0.0.1 info`, c.binary), "works there without sudo")
	testForwardOverSSH(t, c)

	// Before version 24, docker accepts no path in an ssh URL. A forwarded socket works with every version.
	c.shell(t,
		"ssh -fN -o ExitOnForwardFailure=yes -L /run/keys/sock:/run/miniswarm.sock member@127.0.0.1 >/dev/null 2>&1")
	hosts := []string{"unix:///run/keys/sock"}
	var major int
	if _, err := fmt.Sscanf(c.shell(t, "docker --version"), "Docker version %d", &major); err != nil || major >= 24 {
		hosts = append(hosts, "ssh://member@127.0.0.1/run/miniswarm.sock")
	}
	for _, host := range hosts {
		t.Log("docker context with", host)
		expectParts(t, c.shell(t, `unset DOCKER_HOST; export DOCKER_CONFIG="$1"
			docker context create prod --docker "host=$2"
			docker --context prod service ls`, filepath.Join(t.TempDir(), "docker"), host), "shop_web")
	}
}
