package e2e

import (
	"crypto/x509"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/crypto/bcrypt"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// The test follows the recipe of docs/reference/domains.md, with the lab's clients in place of the list there.
func TestAKeysSiteStaysClosed(t *testing.T) {
	c := ownCluster(t, "guards", lab.Options{Nodes: 1, Managers: 1, Cluster: true})
	c.startSSHForKeys(t)
	const ours, stock = "miniswarm --host ssh://ci ", "docker --host ssh://ci/run/miniswarm.sock "
	hash, err := bcrypt.GenerateFromPassword([]byte("word"), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	run := func(succeeds bool, script string, want ...string) {
		t.Helper()
		out, err := c.Output(t.Context(), "vm1", "sh", "-ec", `exec 2>&1; binary=$1 hash=$2
miniswarm() { "$binary" "$@"; }
htpasswd() { echo "$2:$hash"; }
`+script, "sh", c.binary, string(hash))
		t.Logf("%s\n%s%v", script, out, err)
		if (err == nil) != succeeds {
			t.Fatalf("%s has ended with %v", script, err)
		}
		expectParts(t, fmt.Sprint(out, err), want...)
	}
	deploy := func(stack, service, version, labels string) string {
		return "stack deploy --detach=false --prune -c " + writeFile(t, "compose.yml", fmt.Sprintf(`version: "3.8"
services:
  %s:
    image: %s:1
    environment: {VERSION: %q}
    cap_drop: [ALL]
    cap_add: [NET_BIND_SERVICE]
    deploy:
      update_config: {monitor: 1ms}
      rollback_config: {monitor: 1ms}
      labels: {miniswarm.domain: "%s.test:8000"%s}
`, service, c.witness, version, stack, labels)) + " " + stack
	}
	expectStatusOf := func(login string, want int) {
		t.Helper()
		eventually(t, fmt.Sprint("the site answers ", want), stepTimeout, func() error {
			root, _ := c.tryMiniswarm(t, "vm1", "domain", "ca") // without it, the request fails
			roots := x509.NewCertPool()
			roots.AppendCertsFromPEM([]byte(root))
			client := newDomainClient(t, "staging.test", c.addr("vm1", 443), roots, notKept).client
			resp, err := client.Get("https://" + login + "staging.test/")
			if err != nil {
				return err
			}
			if resp.Body.Close(); resp.StatusCode != want {
				return fmt.Errorf("it answers %s", resp.Status)
			}
			return nil
		})
	}
	isClosed := func() {
		t.Helper()
		run(true, "miniswarm service inspect --format '{{.Spec.Labels}}' staging_web", "domain.allow:", "domain.password:")
		expectStatusOf("ann:word@", 200)
		expectStatusOf("", 401)
	}
	const ownList, refused = `, miniswarm.domain.allow: "192.0.2.1"`, "belongs to an administrator"
	run(true, "miniswarm "+deploy("early", "web", "1", ownList)) // before the cluster's first key
	c.giveKey(t, "ci", "--deploy", "early,staging,other", "--domain", "staging.test,other.test")
	run(true, ours+"service scale early_web=0")
	run(false, ours+"service update --domain-allow 0.0.0.0/0 early_web", refused)
	run(false, ours+"service update --domain-allow '' early_web", "cannot remove")
	run(true, "miniswarm service update --domain-allow '' early_web")
	run(true, ours+"service update --domain-allow 192.0.2.1 early_web")
	run(true, ours+"service update --domain-allow 192.0.2.2 early_web")
	run(true, "miniswarm service update --domain-allow 192.0.2.2 early_web") // the same value takes it over
	run(false, ours+"service update --domain-allow 0.0.0.0/0 early_web", refused)

	run(true, ours+deploy("staging", "web", "1", ""))
	run(true, ours+deploy("other", "web", "1", ""))
	neighbour := c.waitRunning(t, "other_web", 1)[0]
	askDirectly := func(from, to replica) error {
		_, err := c.execIn(t.Context(), from, "get", "http://"+taskAddr(t, c, to, "ingress")+":8000")
		return err
	}
	expectStatusOf("", 200)

	page, err := os.ReadFile("../../docs/reference/domains.md")
	recipe := regexp.MustCompile("(?s)## Protect a site that a key deploys.*?```sh\n(.*?)```").FindSubmatch(page)
	if recipe == nil {
		t.Fatalf("the manual has no recipe: %v", err)
	}
	run(true, strings.Replace(string(recipe[1]), "203.0.113.0/24", c.MachineAddr().String(), 1))
	isClosed()

	const kept = "keeps the access restriction --domain-password"
	run(true, ours+deploy("staging", "web", "2", ""), kept)
	isClosed()
	before := c.waitRunning(t, "staging_web", 1)[0]
	run(true, ours+deploy("staging", "web", "2", "")+" --dry-run", kept)
	run(true, ours+deploy("staging", "web", "2", ""), kept, "is unchanged")
	if now := c.waitRunning(t, "staging_web", 1)[0]; now.id != before.id {
		t.Error("the same deployment has replaced the replica")
	}
	if askDirectly(neighbour, before) == nil {
		t.Error("a container of another stack has gone around the password by the ingress network")
	}
	run(true, ours+"stack rollback staging 1", "a rollback never widens access")
	isClosed()
	run(true, stock+strings.Replace(deploy("staging", "web", "3", ""), "--detach=false ", "", 1), kept)
	isClosed()
	run(false, stock+deploy("staging", "renamed", "3", ""), "that restriction would be lost")
	run(true, ours+deploy("staging", "renamed", "3", ""), kept)
	expectStatusOf("", 401)
	run(true, ours+deploy("staging", "web", "3", ""), kept)
	for _, command := range []string{ours, stock} {
		run(false, command+deploy("staging", "web", "3", `, miniswarm.domain.allow: "${UNSET}"`), "is empty")
		run(false, command+"stack rm staging", "that restriction would be lost")
	}
	isClosed()

	run(false, ours+deploy("staging", "web", "3", ownList), "service update --domain-allow VALUE staging_web")
	isClosed()
	run(true, ours+deploy("other", "web", "1", ownList))
	run(true, ours+deploy("other", "renamed", "1", ownList))
	run(true, ours+"stack rm other")

	for _, administrator := range []string{"miniswarm ", "docker --host unix:///run/miniswarm.sock ", "miniswarm "} {
		run(true, administrator+strings.Replace(deploy("staging", "web", "3", ""), "--detach=false", "-d", 1), kept)
		isClosed()
	}
	run(true, "docker --host unix:///run/miniswarm.sock service update -d --label-rm miniswarm.domain.password "+
		"staging_web", "no longer protected by --domain-password")
	run(true, "miniswarm "+deploy("staging", "web", "3", ownList))
	expectStatusOf("", 403)
	run(true, "miniswarm "+deploy("staging", "web", "3", ""), "no longer protected by --domain-allow")
	expectStatusOf("", 200)
}
