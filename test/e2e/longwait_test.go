package e2e

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// The commands wait side by side, because each takes half a minute. Then the test undoes their changes.
func TestLongWaitsAndDeadAddressesAreNamed(t *testing.T) {
	c := ownCluster(t, "waits", lab.Options{Nodes: 3})
	c.createCluster(t)
	run := func(command string, want ...string) string {
		t.Helper()
		s := c.run(t.Context(), t, "vm1", nil, strings.Fields(command)...)
		t.Logf("%s\n%s%s", command, s.out, s.err)
		expectParts(t, fmt.Sprint(s.out, s.err, "exit ", s.code), want...)
		return s.err
	}
	deploy := func(name, services string) string {
		return "stack deploy -c " + writeFile(t, "compose.yml", `x-base: &base
  image: `+c.witness+`:1
  stop_grace_period: 1s
  deploy: &deploy {update_config: {monitor: 1ms}, placement: {constraints: [node.hostname==vm1]}}
services:`+services) + " " + name
	}
	site := deploy("site", `
  deaf: {<<: *base, command: work 1h, ports: ["8057:81"]}
  web: {<<: *base, ports: ["8058:8000", "8059:8002/udp", "8060:81"]}
  tls: {<<: *base, command: "tls :8443", deploy: {<<: *deploy, labels: {miniswarm.domain: "app.test:8443"}}}`)
	const last = "port 8058, port 8059/udp - not responding: port 8057, port 8060 - https://app.test returns 400"
	run(site, last, "expects TLS", "exit 0")
	run(site, last, "exit 0")

	mail := func(port string) string {
		return deploy("mail", `
  imap: {<<: *base, command: "hold :`+port+`", ports: ["8143:143"]}`)
	}
	run(mail("143"), "port 8143\n")
	// On vm1, these listen at an address that their health check does not use.
	homebound := func(node, keys string) string {
		label := "node update --label-add " + node + "=ok "
		run(label+node, "exit 0")
		command := deploy(node, `
  app:
    <<: *base
    environment: {BIND: "$${{.Node.Hostname}}", vm1: 127.0.0.2}
    healthcheck: {test: [CMD, /witness, get, "http://127.0.0.1:8000/healthz"], interval: 1s, timeout: 5s}
    deploy: {update_config: {monitor: 1ms}, placement: {constraints: [node.labels.`+node+`==ok]}}
    `+keys)
		run(command, "exit 0")
		run(label+"vm1", "exit 0")
		return command
	}
	stateless := homebound("vm2", `ports: ["8080:8000"]`)
	homebound("vm3", "volumes: [data:/data]\nvolumes: {data: {}}")

	const drain = "node update --availability drain --timeout 45s "
	var waits sync.WaitGroup
	waits.Go(func() { run(drain+"vm2", "Waiting", "vm2_app.1 on vm1") })
	waits.Go(func() { run(drain+"--move-volumes vm3", "Waiting: vm3_app.1") })
	waits.Go(func() {
		expectNone(t, run("service update --timeout 45s --env-add LATE=1h site_web", "Waiting for up to"), "Ctrl-C")
		run("service rollback site_web", "exit 0")
	})
	var update sync.WaitGroup
	defer update.Wait()
	broken := mail("144") + " --rollback-on-failure"
	update.Go(func() { run(broken, "Waiting for up to 4m", "| holding", "overtaken") })
	waits.Wait()
	run("service logs mail_imap", ":144")
	run("stack rollback mail 1", "port 8143\n", "exit 0")
	run(stateless, "s - not responding: port 8080\n", "exit 0")
	run("volume move vm3_data vm3", "runs on vm3", "exit 0")
}

// A command says what a replica has time for, and that the time was too short, whatever stops the replica.
func TestCommandsNameCutWork(t *testing.T) {
	c := sharedCluster(t)
	deploy := func(version string) string {
		return c.printed(t, "stack", "deploy", "-c", writeFile(t, "compose.yml", `services:
  web:
    image: `+c.witness+`:1
    environment: {DRAIN: 1h, VERSION: `+version+`}
    stop_grace_period: 5s
    deploy: {replicas: 2, update_config: {monitor: 1ms, order: start-first, parallelism: 0}}
`), "cut")
	}
	const progress, warning = "has up to 5s to finish its work", "killed after its grace period of 5s while it handled"
	expectNone(t, deploy("one"), "Waiting", "Warning")
	expectParts(t, deploy("two"), progress, warning, "set stop_grace_period", "succeeded")
	expectParts(t, c.printed(t, "service", "scale", "cut_web=1"), warning)
	host := c.waitRunning(t, "cut_web", 1)[0].host
	expectParts(t, c.printed(t, "node", "update", "--availability", "drain", "--wait", host), progress, warning)
	c.miniswarm(t, "vm1", "node", "update", "--availability", "active", host)
	expectParts(t, c.printed(t, "stack", "rm", "--wait", "cut"), progress)
}
