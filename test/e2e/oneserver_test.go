package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
)

// A project that was deployed on its only server outlives that server, and the next one.
func TestOneServer(t *testing.T) {
	c := ownCluster(t, "one", lab.Options{Nodes: 3})
	backups := t.TempDir()
	// run runs a script in the project's directory, if the host has it. Each host has its own /etc.
	run := func(host, script string, parts ...string) string {
		t.Helper()
		out, err := c.Output(t.Context(), host, "sh", "-ec", "miniswarm() { "+c.binary+` "$@"; }; B=`+backups+`
			exec 2>&1; cd /etc/shop 2>/dev/null || cd $B; `+script)
		if t.Logf("%s# %s\n%s", host, script, out); err != nil {
			t.Fatal(err)
		}
		expectParts(t, out, parts...)
		return out
	}
	files := map[string]string{
		"web /data/orders": "order 1", "web /state.json": "state 1", "web /app.conf": "app 1",
		"proxy /proxy.conf": "proxy 1", "db /rows/row": "row 1",
	}
	expectOn := func(host string) (all []replica) {
		t.Helper()
		for _, service := range []string{"web", "proxy", "db"} {
			all = append(all, c.waitRunning(t, "shop_"+service, 1)...)
		}
		if slices.ContainsFunc(all, func(r replica) bool { return r.host != host }) {
			t.Fatalf("the replicas are on %v, want %s", replicasPerHost(all), host)
		}
		for where, want := range files {
			service, file, _ := strings.Cut(where, " ")
			expectParts(t, c.miniswarm(t, c.leader(), "service", "exec", "shop_"+service, "/witness", "file", file), want)
		}
		return all
	}
	const deploy, withheld = "miniswarm stack deploy -q", "NOT deployed"
	compose := writeFile(t, "compose.yml", fmt.Sprintf(`name: shop
x-app: &app {image: "%s:1", deploy: {update_config: {monitor: 1s}}}
services:
  web: {<<: *app, volumes: ["./data:/data", "./state.json:/state.json", "./app.conf:/app.conf:ro"]}
  proxy: {<<: *app, volumes: ["./proxy.conf:/proxy.conf:ro"]}
  db: {<<: *app, volumes: ["rows:/rows"]}
volumes: {rows: {}}`, c.witness))

	c.managers, c.workers = []string{"vm1"}, nil
	run("vm1", "miniswarm init --advertise-addr eth0; mkdir -p /etc/shop/data; cp "+compose+" /etc/shop")
	c.waitAllReady(t)
	run("vm1", `echo order 1 >data/orders; echo state 1 >state.json; echo app 1 >app.conf; echo proxy 1 >proxy.conf
		`+deploy, "./data is volume shop_etc-shop-data-", "which is in backups")
	run("vm1", "echo row 1 >$(docker volume inspect -f '{{.Mountpoint}}' shop_rows)/row")

	t.Log("An edited file is named until it is loaded.")
	const restart = "miniswarm service restart"
	expectNone(t, run("vm1", "echo state 1 >state.json; "+deploy), restart)
	run("vm1", "sed -i s/1/one/ proxy.conf; "+deploy, "/etc/shop/proxy.conf was edited", restart+" shop_proxy")
	run("vm1", deploy, "/etc/shop/proxy.conf was edited")
	expectNone(t, run("vm1", restart+" -q shop_proxy; "+deploy), restart)
	files["proxy /proxy.conf"] = "proxy one"
	run("vm1", "miniswarm stack ps; miniswarm stack logs; miniswarm stack history", "shop_web.1", "succeeded")
	before := expectOn("vm1")

	t.Log("A second server takes over.")
	c.workers = []string{"vm2"}
	c.miniswarm(t, "vm2", "join", "--token", strings.TrimSpace(c.typed(t, "token -q worker")), c.addr("vm1", 2377))
	c.waitAllReady(t)
	expectNone(t, run("vm1", deploy), "Updating", "in backups")
	expectSameContainers(t, before, expectOn("vm1"))
	run("vm1", "miniswarm node update --availability drain --dry-run vm1", "shop_web can run only on vm1")
	run("vm1", "miniswarm node update --availability drain --move-volumes --wait vm1")
	before = expectOn("vm2")
	run("vm2", "echo order 2 >data/orders; echo state 2 >state.json")
	files["web /data/orders"], files["web /state.json"] = "order 2", "state 2"

	t.Log("Releases still come from the first one.")
	run("vm1", "miniswarm node update --availability active vm1; touch proxy.conf")
	expectNone(t, run("vm1", deploy, "./data has moved to vm2"), "Updating", withheld, "tasks fail")
	expectSameContainers(t, before, expectOn("vm2"))
	run("vm1", "sed -i s/1/2/ app.conf; echo new >data/prices; "+deploy, "Edits NOT deployed: ./data (prices)")
	files["web /app.conf"] = "app 2"
	expectOn("vm2")
	run("vm1", "miniswarm stack rollback shop")
	files["web /app.conf"] = "app 1"
	expectOn("vm2")
	run("vm2", "echo new >data/prices; echo proxy 2 >proxy.conf")
	run("vm1", "touch -r compose.yml proxy.conf; miniswarm stack rm --detach=false shop")
	expectNone(t, run("vm1", deploy, "Edits NOT deployed: ./proxy.conf"), "prices")
	files["web /app.conf"], files["proxy /proxy.conf"] = "app 2", "proxy 2"
	expectOn("vm2")

	t.Log("Both are lost.")
	run("vm1", "echo 'a passphrase' >$B/key; miniswarm backup --all --key-file $B/key $B/all")
	inject(t, c.Fail, "vm1")
	inject(t, c.Fail, "vm2")
	run("vm3", "miniswarm recover --all --advertise-addr eth0 --key-file $B/key --from $B/all")
	c.managers, c.workers = []string{"vm3"}, nil
	before = expectOn("vm3")
	out := run("vm3", "cp "+compose+" .; echo app 2 >app.conf; echo order 3 >data/orders; "+deploy)
	expectNone(t, out, "Updating", withheld, "has moved", "stays behind")
	files["web /data/orders"] = "order 3"
	expectSameContainers(t, before, expectOn("vm3"))
}

// Services find their host paths after a plain drain, at 0 replicas, and after their node was removed.
func TestServicesFollowHostPaths(t *testing.T) {
	c := ownCluster(t, "follow", lab.Options{Nodes: 2})
	c.managers, c.workers = []string{"vm1"}, nil
	c.typed(t, "init --advertise-addr eth0")
	c.waitAllReady(t)
	c.runScript(t, "vm1", "mkdir -p /etc/app/data; cd /etc/app; echo rows >data/db; touch proxy.conf; cp "+c.groupFile(t, `
  db: {<<: *app, volumes: ["./data:/data"]}
  proxy: {<<: *app, volumes: ["./proxy.conf:/proxy.conf:ro"]}`)+" compose.yml")
	c.exits(t, 0, "stack deploy -q app -c /etc/app/compose.yml")
	c.workers = []string{"vm2"}
	c.miniswarm(t, "vm2", "join", "--token", strings.TrimSpace(c.typed(t, "token -q worker")), c.addr("vm1", 2377))
	c.waitAllReady(t)

	c.typed(t, "service scale app_db=0")
	c.exits(t, 0, "node update --availability drain vm1", "app_proxy can run only on vm1")
	c.untilPrinted(t, "service ps app_proxy", "waits for node vm1")
	c.exits(t, 0, "node update --availability drain --move-volumes --dry-run vm1", "the file /etc/app/proxy.conf")
	c.exits(t, 0, "node update --availability drain --move-volumes --wait vm1")
	c.typed(t, "node update --availability active vm1")
	c.typed(t, "service scale app_db=1 app_proxy=2")
	if host := c.groupHost(t, map[string]int{"app_db": 1, "app_proxy": 2}); host != "vm2" {
		t.Fatalf("the services run on %s", host)
	}

	volume, archive := hostdata.Name("app", "/etc/app/data"), t.TempDir()+"/data.tar"
	c.runScript(t, "vm2", "echo more rows >/etc/app/data/db")
	c.exits(t, 0, "volume export "+volume+" -o "+archive)
	inject(t, c.Fail, "vm2")
	c.workers = nil
	c.typed(t, "node rm --force vm2")
	c.untilPrinted(t, "service ps --no-trunc app_db", "was removed")
	c.exits(t, 1, "stack deploy -q app -c /etc/app/compose.yml", "may be outdated", "Nothing was created or changed")
	c.exits(t, 0, "volume import --force "+volume+" vm1 -i "+archive)
	c.waitRunning(t, "app_db", 1)
	expectParts(t, c.typed(t, "service exec app_db /witness file /data/db"), "more rows")
}
