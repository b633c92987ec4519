package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// 0.8 starts the broker, so its data is under the id of that container.
func rabbitMQWithoutHostname(t *testing.T) {
	w := newLifecycle(t, "rabbitmq")
	w.change(t, edit{file: "compose.yml", old: "    hostname: broker1\n"})
	w.upgradeFrom(t, level7Release)
	defer w.records.stop()
	for _, step := range []lifecycleStep{
		{name: "reboot", play: (*lifecycle).reboot},
		{name: "move", play: (*lifecycle).drain},
		{name: "recovery", play: (*lifecycle).recovery},
	} {
		w.records.take()
		step.play(w, t)
		eventually(t, "the client works after the "+step.name, appLimit, w.records.works(4))
		w.expectRecords(t)
	}
}

func TestDefaultHostnameStaysWithTheData(t *testing.T) {
	c := ownCluster(t, "names", lab.Options{Nodes: 2, Managers: 1, Cluster: true})
	p := &composeProject{testCluster: c, t: t}
	file := writeFile(t, "compose.yml", fmt.Sprintf(`services:
  old: {image: "%[1]s:1", volumes: ["old:/d"], ports: ["8080:8000"]}
  new: {image: "%[1]s:1", volumes: ["new:/d"]}
  peer: {image: "%[1]s:1", deploy: {mode: global}}
volumes: {old: {}, new: {}}
`, c.witness))
	hostname := func(r replica) string {
		return strings.TrimSpace(c.docker(t, r.host, "inspect", "--format", "{{.Config.Hostname}}", r.id))
	}
	p.shell("cp " + file + " .; compose up -d old; miniswarm stack deploy --take-over")
	want := map[string]string{
		"blog_old": hostname(replica{host: "vm1", id: "blog-old-1"}),
		"blog_new": hostname(c.waitRunning(t, "blog_new", 1)[0]),
	}
	c.startSSHForKeys(t)
	c.giveKey(t, "ci", "--deploy", "blog")
	expectParts(t, p.shell("! miniswarm --host ssh://ci service update --label-add io.miniswarm.hostname=0123456789ab "+
		"blog_new"), "this label")
	for _, script := range []string{
		"for n in 0 1; do miniswarm --host ssh://ci service scale blog_old=$n blog_new=$n; done",
		"miniswarm stack deploy; miniswarm volume move blog_old vm2",
		"miniswarm stack rm --wait blog; miniswarm stack deploy",
	} {
		p.shell(script)
		for service, name := range want {
			r := c.waitRunning(t, service, 1)[0]
			if got := hostname(r); got != name {
				t.Fatalf("%s has the host name %s, want %s", service, got, name)
			}
			addr := fmt.Sprint(taskAddr(t, c, r, "blog_default"))
			for _, peer := range c.waitRunning(t, "blog_peer", 2) {
				eventually(t, "the peer on "+peer.host+" resolves "+name, stepTimeout, func() error {
					out, err := c.tryDocker(t, peer.host, "exec", peer.id, "/witness", "lookup", name)
					if err == nil && strings.TrimSpace(out) != addr {
						return fmt.Errorf("got %q, want %s", out, addr)
					}
					return err
				})
			}
		}
	}

	p.shell("miniswarm volume copy blog_old vm1")
	must(t, c.Fail(t.Context(), "vm2"))
	c.workers = nil
	c.expectOutput(t, "Down", "node", "ls")
	p.shell("miniswarm volume move blog_old vm1 --from-copy --force")
	expectParts(t, p.shell("docker inspect -f {{.Config.Hostname}} $(docker ps -q -f name=blog_old)"), want["blog_old"])
}
