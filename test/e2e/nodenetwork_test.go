package e2e

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// The bridge's name sorts first, so old engines give it the default route.
const bridgeStack = `x-all: &all {image: "%s:1", deploy: {update_config: {monitor: 1s}}}
services:
  web:
    <<: *all
    container_name: site
    environment: {VERSION: web}
    ports: ["8080:8000", {target: 8000, published: 8082, mode: host}]
    volumes: ["rows:/rows", "/etc/site:/site"]
    networks: {default: {}, edge: {aliases: [www], ipv4_address: 172.29.7.200}}
  solo:
    <<: *all
    environment: {VERSION: solo}
    labels: {traefik.enable: "true"}
    ports: ["8081:8000"]
    networks: [edge]
  worker: {<<: *all, networks: [default, edge]}
  db: {<<: *all, container_name: sql, environment: {VERSION: ours}, depends_on: [web]}
networks: {default: {internal: true}, edge: {external: true, name: a.edge}}
volumes: {rows: {}}
`

func TestNodeNetwork(t *testing.T) {
	c := ownCluster(t, "bridge", lab.Options{Nodes: 2, Managers: 1, Cluster: true, DiskMiB: 4 << 10})
	dir := filepath.Dir(writeFile(t, "compose.yml", fmt.Sprintf(bridgeStack, c.witness)))
	prelude := fmt.Sprintf(`exec 2>&1; cd %s; miniswarm() { %s "$@"; }
get() { docker exec $(docker ps -q -f name=$1) /witness get http://$2:8000/ | grep "$3"; }
`, dir, c.binary)
	on := func(host, script string) string {
		t.Helper()
		out := c.runScript(t, host, prelude+script)
		t.Logf("%s$ %s\n%s", host, script, out)
		return out
	}
	await := func(host, script string) {
		t.Helper()
		eventually(t, script, stepTimeout, func() error {
			if out, err := c.Output(t.Context(), host, "sh", "-exc", prelude+script); err != nil {
				return fmt.Errorf("%w: %s", err, out)
			}
			return nil
		})
	}
	expectConnected := func() {
		t.Helper()
		await("vm2", `for name in web site www blog-web-1 172.29.7.200; do get neighbor $name web; done
get neighbor solo solo
for from in blog_web blog_solo blog_worker; do get $from neighbor theirs; done
get blog_web db ours; get blog_web sql ours; get blog_worker db ours; get blog_worker web web; get blog_solo web web`)
		for _, addr := range []string{
			c.addr("vm1", 8080), c.addr("vm2", 8080), c.addr("vm1", 8081), c.addr("vm2", 8081), c.addr("vm2", 8082),
		} {
			await("vm1", "curl --noproxy '*' -fsm 3 -o /dev/null http://"+addr+"/large/")
		}
	}

	const create = "docker network create --subnet 172.29.7.0/24 a.edge"
	const deploy = "miniswarm stack deploy blog"
	expectParts(t, on("vm1", "! "+deploy), "miniswarm network create", "docker network create a.edge")
	on("vm2", "mkdir /etc/site; echo kept >/etc/site/page")
	on("vm2", create+"; docker run -d --restart always --name neighbor --network a.edge "+
		"--network-alias db --network-alias sql -e VERSION=theirs "+c.witness+":1")
	c.startSSHForKeys(t)
	c.giveKey(t, "ci", "--deploy", "blog")
	expectParts(t, on("vm1", "! miniswarm --host ssh://ci stack deploy blog"), "deploy keys cannot")
	on("vm1", deploy+" --dry-run")
	expectNone(t, on("vm1", deploy), "Traefik sees", "no Traefik", "ignored")
	expectParts(t, on("vm1", "! miniswarm service scale blog_web=2"), "fixed address")
	expectConnected()
	expectParts(t, on("vm1", "miniswarm service run blog_web get http://neighbor:8000/"), "theirs")
	expectNone(t, on("vm2", composeProgram+" -p blog ps -a; "+composeProgram+" -p blog stop"), "blog_web")
	for _, command := range []string{"update --force blog_solo", "run blog_solo say hello"} {
		expectParts(t, on("vm1", "! miniswarm --host ssh://ci service "+command), "deploy keys may not")
	}

	expectNone(t, on("vm1", create+"; "+deploy), "Updat")
	expectNone(t, on("vm1", "miniswarm --host ssh://ci stack deploy blog"), "Updat")
	containers := on("vm2", "docker ps -q -f name=blog_w")
	on("vm1", "sed -i 's/^services:/&\\n  extra: *all/' compose.yml; miniswarm --host ssh://ci stack deploy blog")
	on("vm1", deploy+"; sed -i /extra:/d compose.yml; "+deploy+" --prune")
	expectParts(t, on("vm2", "docker ps -q -f name=blog_w"), containers)
	expectParts(t, on("vm1", "! miniswarm stack deploy other"), "each of vm1, vm2", "node.hostname==")
	const needs = "needs the bridge network a.edge of "
	expectParts(t, on("vm1", "! miniswarm volume move blog_rows vm1"), needs+"vm2")
	expectParts(t, on("vm1", "! miniswarm node update --availability drain --move-volumes vm2"), needs+"vm2")
	expectParts(t, on("vm1", "miniswarm node update --availability drain --dry-run vm2 || true"), needs+"vm2")

	if err := inTurn(c.Fail, c.Start)(t.Context(), "vm2"); err != nil {
		t.Fatal(err)
	}
	expectConnected()

	on("vm1", `sed -i 's/^  solo:/&\n    restart: "no"/' compose.yml; `+deploy) // it gets only one attempt
	on("vm1", "echo a passphrase >key; chmod 600 key; miniswarm backup --all --key-file key backup")
	must(t, c.Fail(t.Context(), "vm2"))
	if err := inTurn(c.Fail, c.discardDisk, c.Start)(t.Context(), "vm1"); err != nil {
		t.Fatal(err)
	}
	on("vm1", "docker network rm a.edge") // the engine's files are not on that disk
	report := on("vm1", "miniswarm recover --all --advertise-addr eth0 --from backup --key-file key")
	expectParts(t, report, "blog_solo: it starts when this node has the bridge network a.edge",
		"run 'docker network create --subnet SUBNET a.edge'")
	expectNone(t, report, "cannot tell", "import its data", "constraint node.id")
	c.waitForOutput(t, "vm1", "service ps --no-trunc blog_solo", "run 'docker network create a.edge' there")
	on("vm1", create)
	await("vm1", "get blog_solo site web; get blog_worker db ours; grep kept /etc/site/page")
	expectNone(t, on("vm1", deploy), "Updat")

	on("vm1", "miniswarm network create shared; sed -i s/a.edge/shared/ compose.yml; "+deploy)
	expectNone(t, c.miniswarm(t, "vm1", "service", "inspect", "-f", "{{json .Spec}}", "blog_web"), "node.id", "a.edge")
	on("vm1", "docker network rm a.edge; miniswarm service rollback -d blog_solo")
	c.waitForOutput(t, "vm1", "service ps --no-trunc blog_solo", "run 'docker network create a.edge' there")
}
