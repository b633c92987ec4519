package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// A deploy key deploys its stack through a real sshd, and reaches nothing else. TestShop has the complete scenario.
func TestAKeyDeploysOnlyItsStack(t *testing.T) {
	c := ownCluster(t, "key", lab.Options{Nodes: 1, Managers: 1, Cluster: true})
	c.startSSHForKeys(t)
	c.giveKey(t, "dev", "--deploy", "staging")
	withKey := func(line string) (string, error) {
		return c.tryMiniswarm(t, "vm1", append([]string{"--host", "ssh://dev"}, strings.Fields(line)...)...)
	}
	file := writeFile(t, "compose.yml", fmt.Sprintf("services: {web: {image: '%s:1'}}", c.witness))
	if out, err := withKey("stack deploy -c " + file + " staging"); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	c.waitRunning(t, "staging_web", 1)

	for line, named := range map[string]string{
		"stack deploy -c " + file + " shop":                                   "shop",
		"service update -d --mount-add type=bind,src=/,dst=/host staging_web": "Mounts",
		"token manager": "administrator",
	} {
		if out, err := withKey(line); err == nil || !strings.Contains(fmt.Sprint(out, err), named) {
			t.Errorf("%s is not refused for %s: %v\n%s", line, named, err, out)
		}
	}
	if out, _ := c.Output(t.Context(), "vm1", "ssh", "dev", "id"); strings.Contains(out, "uid=") {
		t.Errorf("the key has a shell: %s", out)
	}
	next := writeFile(t, "compose.yml",
		fmt.Sprintf("services: {web: {image: '%s:1', environment: [VERSION=2], deploy: {replicas: 2}}}", c.witness))
	if out, err := withKey("stack deploy --canary 1 -c " + next + " staging"); !strings.Contains(out, "its canary") {
		t.Fatalf("%v\n%s", err, out)
	}

	// The key has leaked. Its line stays in the file, before that of its successor.
	c.miniswarm(t, "vm1", "access", "rm", "dev")
	c.shell(t, `cd /run/keys; ssh-keygen -q -t ed25519 -N '' -f next
"$1" access create dev --deploy staging --ssh-key next.pub >>user.pub`, c.binary)
	if out, err := withKey("stack ps staging"); err == nil || !strings.Contains(fmt.Sprint(out, err), "revoked") {
		t.Errorf("the revoked key: %v\n%s", err, out)
	}
	c.miniswarm(t, "vm1", "--host", "ssh://next", "stack", "ps", "staging")
	// This key has a shell, by a line in the file to which the output goes.
	out, err := c.Output(t.Context(), "vm1", "sh", "-ec", `cd /run/keys; ssh-keygen -y -f user >shell.pub
"$0" access create shell --read --ssh-key shell.pub 2>&1 >>user.pub`, c.binary)
	if err == nil || !strings.Contains(out, "line 1 of /run/keys/user.pub") ||
		strings.Contains(c.miniswarm(t, "vm1", "access", "ls"), "shell") {
		t.Errorf("a key with another line has got a grant: %v\n%s", err, out)
	}

	c.followCIRecipe(t)
	expectParts(t, c.miniswarm(t, "vm1", "access", "log"), "key dev", "refused", "staging_web", "key ci")
}

// followCIRecipe runs both scripts of docs/ci.md unchanged. vm1 is the manager and the runner.
func (c *testCluster) followCIRecipe(t *testing.T) {
	recipe := regexp.MustCompile("(?s)```sh\n(.*?)```.*MINISWARM_HOST: (\\S+).*run: [|]\n(.*?)```").
		FindStringSubmatch(readFile(t, "../../docs/ci.md"))
	if recipe == nil || recipe[2] != "ssh://deploy@vm1.example.com" {
		t.Fatalf("the page has no recipe for the host that the test provides: %q", recipe)
	}
	c.withEnv("DOCKER_BUILDKIT=0", "HOME=/run/deploy").shell(t, `PATH=$(dirname "$1"):$PATH
image=$2 setup=$3 host=$4 job=$5
mkdir -p /run/deploy/.ssh; cd /run/deploy; test ~ = "$PWD"
echo "deploy:*:0:0::$HOME:/bin/sh" >>/etc/passwd
echo 127.0.0.1 vm1.example.com >>/etc/hosts
printf '%s\n' 'IdentityFile none' "UserKnownHostsFile $HOME/.ssh/known_hosts" >/etc/ssh/ssh_config
ln -s /run/keys/user.pub .ssh/authorized_keys
ln -sf /run/keys/host.pub /etc/ssh/ssh_host_ed25519_key.pub
echo "FROM $image" >Dockerfile
echo 'services: {web: {build: .}}' >compose.yaml
printed=$(sh -ec "$setup")
MINISWARM_HOST=$host SSH_KEY=$(cat ci) KNOWN_HOSTS=$printed bash -ec "$job"`,
		c.binary, c.witness+":1", recipe[1], recipe[2], recipe[3])
	c.waitRunning(t, "shop_web", 1)
}

// startSSHForKeys starts an sshd on vm1. Every host name leads there, and chooses the key of the same name.
func (c *testCluster) startSSHForKeys(t *testing.T) {
	c.shell(t, startSSH+`sed -i 's/^root:[^:]*:/root:*:/' /etc/passwd # sshd refuses an account that is locked
sed -i 's|/run/keys/user$|/run/keys/%n\nHostName 127.0.0.1\nUser root|' /etc/ssh/ssh_config
ln -s user 127.0.0.1`)
	eventually(t, "sshd answers", stepTimeout, func() error {
		_, err := c.Output(t.Context(), "vm1", "ssh", "root@127.0.0.1", "true")
		return err
	})
}

// giveKey makes an ssh key and a grant, and appends what "access create" prints to root's authorized keys. The key's
// holder reaches the cluster at ssh://NAME, and offers no other key.
func (c *testCluster) giveKey(t *testing.T, name string, flags ...string) {
	t.Helper()
	c.shell(t, `name=$1 miniswarm=$2; shift 2; cd /run/keys
ssh-keygen -q -t ed25519 -N '' -f "$name"
"$miniswarm" access create "$name" --ssh-key "$name.pub" "$@" >>user.pub`,
		append([]string{name, c.binary}, flags...)...)
}
