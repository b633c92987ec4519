package e2e

import (
	"fmt"
	"testing"

	"github.com/miniswarm/miniswarm/internal/lab"
)

// Nodes treat a tmpfs volume as they treat an NFS one.
const createShared = "docker volume create -o type=tmpfs -o device=tmpfs "

func TestExternalVolumes(t *testing.T) {
	c := ownCluster(t, "external", lab.Options{Nodes: 3, Managers: 1, Cluster: true})
	c.waitAllReady(t)
	file := func(name, keys string) string {
		return writeFile(t, "compose.yml", fmt.Sprintf(
			"services: {db: {image: '%s:1', stop_grace_period: 1s, volumes: ['db:/data'], deploy: {%s}}}\n"+
				"volumes: {db: {external: true, name: '%s'}}", c.witness, keys, name))
	}
	deploy := func(stack, name, keys string) string { return "stack deploy -q " + stack + " -c " + file(name, keys) }
	runsOn := func(t *testing.T, service string, replicas int, host string) {
		t.Helper()
		eventually(t, service+" runs on "+host, stepTimeout, func() error {
			if all := c.waitRunning(t, service, replicas); len(replicasOn(all, host)) != replicas {
				return fmt.Errorf("the replicas are on %v", replicasPerHost(all))
			}
			return nil
		})
	}
	lacks := func(t *testing.T, host, name string) {
		t.Helper()
		c.runScript(t, host, "if docker volume inspect "+name+"; then exit 1; fi")
	}

	t.Run("local", func(t *testing.T) {
		c.exits(t, 1, deploy("shop", "rows", ""), "rows exists on no node", "Nothing was created or changed")
		c.runScript(t, "vm2", "docker volume create rows")
		c.exits(t, 0, deploy("shop", "rows", ""))
		before := c.waitRunning(t, "shop_db", 1)
		c.exits(t, 1, deploy("shop", "rowss", "")+" --dry-run", "docker volume create rowss")
		c.exits(t, 1, deploy("shop", "rows-{{.Task.Slot}}", ""), "docker volume create rows-1")
		c.exits(t, 1, deploy("all", "rows", "mode: global"), "rows does not exist on vm1, vm3")
		c.exits(t, 0, deploy("shop", "rows", ""))
		expectSameContainers(t, before, c.waitRunning(t, "shop_db", 1))

		c.exits(t, 0, "volume move -q rows vm3")
		c.exits(t, 0, deploy("shop", "rows", ""))
		runsOn(t, "shop_db", 1, "vm3")
		archive := t.TempDir() + "/rows.tar"
		c.exits(t, 0, "volume export rows -o "+archive)
		c.exits(t, 0, "volume import clone vm1 -i "+archive)
		c.exits(t, 0, deploy("clone", "clone", "replicas: 2"))
		runsOn(t, "clone_db", 2, "vm1")
	})
	t.Run("failover", func(t *testing.T) {
		c.runScript(t, "vm2", createShared+"uploads")
		c.exits(t, 0, deploy("site", "uploads", "replicas: 2, labels: {miniswarm.stay-with-volumes: 'false'}"))
		runsOn(t, "site_db", 2, "vm2")
		c.exits(t, 0, "node update --availability drain vm2")
		c.waitForOutput(t, "vm1", "service ps --no-trunc site_db", "waits for node vm2, which has its volume uploads")
		c.runScript(t, "vm3", createShared+"uploads")
		runsOn(t, "site_db", 2, "vm3")
		lacks(t, "vm1", "uploads")
		c.exits(t, 0, "node update --availability active vm2")
	})
	t.Run("node that loses the volume", func(t *testing.T) {
		c.runScript(t, "vm2", createShared+"media")
		c.exits(t, 0, deploy("blog", "media", ""))
		c.exits(t, 0, "service scale blog_db=0")
		c.runScript(t, "vm2", "until docker volume rm media; do "+
			"docker ps -aqf volume=media -f status=exited | xargs -r docker rm || true; done")
		c.exits(t, 0, "service scale --detach blog_db=1")
		c.waitForOutput(t, "vm1", "service ps --no-trunc blog_db", "the external volume media does not exist on")
		c.runScript(t, "vm1", createShared+"media")
		runsOn(t, "blog_db", 1, "vm1")
		lacks(t, "vm2", "media")
		lacks(t, "vm3", "media")
	})
	t.Run("Docker's commands", func(t *testing.T) {
		c.docker(t, "vm1", "stack", "deploy", "--detach", "-c", file("invented", ""), "swarm")
		c.waitRunning(t, "swarm_db", 1)
		c.exits(t, 0, "service update -q --mount-add src=added,dst=/added,volume-nocopy shop_db")
	})
	t.Run("deploy key", func(t *testing.T) {
		c.startSSHForKeys(t)
		c.giveKey(t, "ci", "--deploy", "staging")
		const withKey = "--host ssh://ci "
		c.exits(t, 1, withKey+deploy("staging", "staging_db", ""), "staging_db exists on no node")
		c.exits(t, 0, withKey+"stack deploy -q staging -c "+writeFile(t, "compose.yml", fmt.Sprintf(
			"services: {db: {image: '%s:1', volumes: ['db:/data']}}\nvolumes: {db: {}}", c.witness)))
		c.exits(t, 0, withKey+deploy("staging", "staging_db", ""))
		c.exits(t, 1, withKey+"volume move staging_db vm2", "administrator")
	})
	t.Run("takeover and recovery", func(t *testing.T) {
		const hasRows = `grep kept /proc/$(docker inspect -f {{.State.Pid}} $(docker ps -qf volume=wiki))/root/data/rows`
		p, dir := &composeProject{testCluster: c, t: t}, t.TempDir()
		p.shell(`miniswarm stack rm --wait blog; mkdir /etc/wiki; cd /etc/wiki; cp ` + file("wiki", "") + ` .
			docker volume create wiki; echo kept >$(docker volume inspect -f {{.Mountpoint}} wiki)/rows
			compose up -d; miniswarm stack deploy -q --take-over; ` + hasRows + `
			miniswarm stack rm --wait shop clone site swarm staging
			cd ` + dir + `; echo 'a passphrase' >key; miniswarm backup --all --key-file key all`)
		must(t, c.Fail(t.Context(), "vm1"))
		must(t, c.Fail(t.Context(), "vm3"))
		c.managers, c.workers = []string{"vm2"}, nil
		c.runScript(t, "vm2", fmt.Sprintf(`cd %s; %s leave --force
			%[2]s recover --all --advertise-addr eth0 --key-file key --from all`, dir, c.binary))
		runsOn(t, "wiki_db", 1, "vm2")
		c.runScript(t, "vm2", hasRows)
	})
}
