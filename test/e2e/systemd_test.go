package e2e

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/base/retry"
)

// systemdStack has a site on every node, and a database that may fail once. SIGTERM ends the database with code 143.
const systemdStack = `
services:
  web:
    image: witness:1
    build: /mnt/witness
    ports: ["8000:8000"]
    deploy:
      mode: global
      labels: {miniswarm.domain: "shop.test:8000"}
  db:
    image: witness:1
    init: true
    command: [work, 1h]
    volumes: ["data:/data"]
    deploy:
      placement: {constraints: [node.hostname==vm2]}
      restart_policy: {max_attempts: 1, delay: 1s}
volumes: {data: {}}
`

// healthy succeeds if doctor finds nothing wrong.
const healthy = "miniswarm doctor"

// Two hosts that boot systemd go through the life of a server, from the package's installation to its purge.
func TestSystemd(t *testing.T) {
	needLab(t)
	t.Parallel()
	built, err := builtOnce()
	if err != nil {
		t.Fatal(err)
	}
	packages, err := packagesOnce()
	if err != nil {
		t.Fatal(err)
	}
	dir, err := os.MkdirTemp(built, "systemd") // TestMain removes it, even after a panic
	if err != nil {
		t.Fatal(err)
	}
	h := bootHosts(t, dir)
	for to, from := range map[string]string{"packages": packages, "witness": filepath.Join(built, "witness-1")} {
		if err := os.CopyFS(filepath.Join(h.dir, to), os.DirFS(from)); err != nil {
			t.Fatal(err)
		}
	}
	for _, chapter := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"boot", h.awaitBoot}, {"install", h.install}, {"deploy", h.deploy}, {"backup", h.backUp},
		{"upgrade", h.upgrade}, {"units", h.operateUnits}, {"reboot", h.rebootTwice}, {"reboot one", h.rebootOne},
		{"stop", h.stopForAWhile}, {"firewall", h.restartFirewall}, {"remove", h.remove},
	} {
		if !t.Run(chapter.name, chapter.run) {
			return
		}
	}
}

// install follows docs/install.md, with the package.
func (h *bootedHosts) install(t *testing.T) {
	h.onBoth(t, `ufw allow proto tcp to any port 22,80,443,2377; ufw allow 4789/udp; ufw --force enable
		apt-get install -y /mnt/packages/miniswarm_1.0.0_*.deb
		fails systemctl is-active miniswarm`)

	h.run(t, "vm1", `useradd -m -G docker -p '*' deploy; install -D -o deploy /mnt/ssh/key.pub ~deploy/.ssh/authorized_keys
		echo MINISWARM_LOG_LEVEL=verbose >>/etc/default/miniswarm
		fails miniswarm start
		fails runuser -u deploy miniswarm info
		journalctl -u miniswarm -p err | grep -q verbose
		sed -i '$d' /etc/default/miniswarm; miniswarm stop; systemctl disable miniswarm`,
		`invalid --log-level "verbose"`, "The daemon has not started")

	// Daemons restart in this test; see allowSilence.
	h.run(t, "vm1", "miniswarm init --advertise-addr 192.168.77.11 --dispatcher-heartbeat 20s",
		"Started the daemon as the systemd service")
	token := strings.TrimSpace(h.run(t, "vm1", "miniswarm token --quiet worker"))
	h.run(t, "vm2", "systemctl start miniswarm; miniswarm join --token "+token+" 192.168.77.11",
		"now starts at every boot")
}

// deploy uses vm2 as a laptop, which builds the image.
func (h *bootedHosts) deploy(t *testing.T) {
	h.run(t, "vm2", "cat >compose.yml <<END"+systemdStack+`END
		DOCKER_BUILDKIT=0 miniswarm --host ssh://deploy@vm1 stack deploy -c compose.yml shop`)
	h.awaitSite(t)
	h.await(t, "vm1", healthy)
}

// backUp sets up the timer with a plain file. A night on which the destination fails does not count.
func (h *bootedHosts) backUp(t *testing.T) {
	h.run(t, "vm1", `fails systemctl is-enabled miniswarm-backup.timer
		miniswarm update --backup-every 24h
		mkdir /etc/miniswarm; cd /etc/miniswarm; echo a long passphrase >backup.key
		echo "BACKUP_TO=\"--to-command 'cat >/srv/nightly/all'\"" >backup.env
		fails systemctl start miniswarm-backup
		fails miniswarm doctor`, "a backup is overdue")
	h.run(t, "vm1", `mkdir /srv/nightly; systemctl restart miniswarm-backup
		miniswarm backup --check --key-file /etc/miniswarm/backup.key /srv/nightly/all
		rm /srv/nightly/all; systemctl start miniswarm-backup; fails test -e /srv/nightly/all
		systemctl enable --now miniswarm-backup.timer; systemctl show -p TimersCalendar miniswarm-backup.timer
		miniswarm info; miniswarm doctor | fails grep overdue
		rm -r /etc/miniswarm`, "shop_data", "03:30", "with 1 volume, saved by vm1")
}

// upgrade installs a newer package while clients ask.
func (h *bootedHosts) upgrade(t *testing.T) {
	const (
		containers = `docker inspect --format '{{.Id}} {{.State.StartedAt}}' $(docker ps -q) | sort`
		daemon     = "systemctl show -p MainPID miniswarm"
		upgrade    = "apt-get install -y --reinstall /mnt/packages/miniswarm_1.0.1_*.deb"
	)
	h.onBoth(t, containers+" >containers; "+daemon+" >daemon")
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	asked := make(chan error, 1)
	go func() {
		err := h.askSite(t.Context())
		for err == nil && retry.Sleep(ctx, 100*time.Millisecond) {
			err = h.askSite(t.Context())
		}
		asked <- err
	}()

	// A daemon that was held back runs a deleted binary, as an earlier proxy does. needrestart must leave it alone.
	h.run(t, "vm1", `printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d; chmod +x /usr/sbin/policy-rc.d
		`+upgrade+`; rm /usr/sbin/policy-rc.d
		needrestart -l -r a
		`+daemon+" | cmp daemon", "policy-rc.d forbids a restart", "systemctl restart miniswarm.service")

	for _, host := range []string{"vm1", "vm2"} { // one at a time, as docs/upgrading.md says
		h.run(t, host, upgrade+"; "+daemon+" | fails cmp daemon")
		h.await(t, "vm1", healthy)
	}
	stop()
	if err := <-asked; err != nil {
		t.Error(err)
	}
	h.onBoth(t, containers+" | diff containers -")
}

// operateUnits does what administrators do with systemctl.
func (h *bootedHosts) operateUnits(t *testing.T) {
	h.run(t, "vm1", `journalctl -u miniswarm -p info..info -o cat | grep '^level=INFO msg="daemon started"'
		journalctl -u miniswarm -p warning -o cat | fails grep level=INFO`)

	h.run(t, "vm1", `systemctl disable miniswarm
		fails miniswarm doctor --local
		runuser -u deploy miniswarm start
		miniswarm start`, "its systemd unit is disabled", "sudo systemctl enable miniswarm", "now starts at every boot")

	// The socket outlives a crash of the daemon.
	h.run(t, "vm2", `systemctl show -p InvocationID miniswarm.socket >socket
		systemctl kill --kill-whom=main --signal=KILL miniswarm`)
	h.await(t, "vm2", "systemctl show -p NRestarts miniswarm | grep =1; miniswarm info")
	h.run(t, "vm2", `systemctl show -p InvocationID miniswarm.socket | cmp socket
		systemctl restart miniswarm.socket; miniswarm info; systemctl is-active miniswarm.socket
		miniswarm stop; miniswarm start`, "holds ports 80 and 443")
}

// rebootTwice reboots all nodes. If that counted as a failure of the database, the second time would be its last.
func (h *bootedHosts) rebootTwice(t *testing.T) {
	reboot := func() {
		h.onBoth(t, "touch /run/rebooting")
		for _, host := range []string{"vm1", "vm2"} {
			_, _ = h.try(t.Context(), host, "systemctl reboot") // the reboot may end the login first
		}
		h.awaitBoot(t)
	}
	awaitServices := func() {
		h.await(t, "vm2", "docker ps | grep shop_db") // a manager may still show what ran before
		h.awaitSite(t)
	}

	h.run(t, "vm1", "systemctl disable docker.service docker.socket; fails miniswarm doctor --local",
		"Engine will not start at boot")
	reboot()
	h.await(t, "vm1", "miniswarm doctor --local --all | grep 'data plane.*not checked, because the engine'")
	h.run(t, "vm1", "systemctl enable --now docker.service docker.socket")
	awaitServices()

	reboot()
	awaitServices()
	h.onBoth(t, "ufw status | grep 'Status: active'; miniswarm doctor --local | fails grep 'at boot'")
}

// rebootOne reboots a node with anonymous volumes, whose replicas could also run on the other node. The single replica
// is pinned, and the others wait only because it is a reboot.
func (h *bootedHosts) rebootOne(t *testing.T) {
	const files = "$(docker inspect -f /proc/{{.State.Pid}}/root/data/rows $(docker ps -q --filter name=cache_))"
	h.run(t, "vm1", `miniswarm node update --availability pause vm1
		echo 'services: {db: &db {image: "witness:1", volumes: [/data]}, pool: {<<: *db, scale: 2}}' >cache.yml
		miniswarm stack deploy -c cache.yml cache
		miniswarm node update --availability active vm1`)
	// Without its daemon, the node stays away until it is Down, however fast it boots.
	h.run(t, "vm2", "echo kept | tee "+files+"; touch /run/rebooting; systemctl disable miniswarm miniswarm.socket")
	_, _ = h.try(t.Context(), "vm2", "systemctl reboot") // the reboot may end the login first
	h.awaitBoot(t)
	h.await(t, "vm1", `miniswarm stack ps --no-trunc cache | tee tasks
		grep 'cache_db.*waits for node vm2' tasks; grep 'cache_pool.*it is rebooting' tasks`)
	h.run(t, "vm2", "systemctl enable --now miniswarm")
	h.await(t, "vm2", "test $(cat /dev/null "+files+" | grep -c kept) = 3; docker ps | grep shop_db")
	h.run(t, "vm1", "miniswarm stack rm --wait cache")
}

// stopForAWhile shows, with the default heartbeat period, that keepalives outlive the daemon's unit.
func (h *bootedHosts) stopForAWhile(t *testing.T) {
	h.run(t, "vm1", "miniswarm update --dispatcher-heartbeat 1s")
	h.run(t, "vm2", "docker ps -q >containers; miniswarm stop")
	h.await(t, "vm1", "miniswarm node inspect vm2 | grep 'containers keep running'")
	h.run(t, "vm1", "sleep 4; miniswarm service ls | grep 'shop_db.*1/1'")
	h.run(t, "vm2", "miniswarm start")
	h.await(t, "vm1", "miniswarm node ls | grep 'vm2.*Ready'")
	h.run(t, "vm2", "docker ps -q | diff containers -")
	h.run(t, "vm1", "miniswarm update --dispatcher-heartbeat 20s")
}

// restartFirewall deletes all rules, as Debian's /etc/nftables.conf does, and follows the advice of doctor.
func (h *bootedHosts) restartFirewall(t *testing.T) {
	const wayOut = "docker exec $(docker ps -q --filter name=shop_web) /witness get http://192.168.77.1:8000"
	// The switch stands for the outside. Another node would not do: it has routes to containers.
	var outside sync.WaitGroup
	t.Cleanup(outside.Wait)
	outside.Go(func() {
		runtime.LockOSThread() // the witness ends with this thread, even if the test's process is killed
		err := exec.CommandContext(t.Context(), "nsenter", "--net", "--target", h.pid,
			"setpriv", "--pdeathsig", "KILL", filepath.Join(h.dir, "witness", "witness")).Run()
		if t.Context().Err() == nil {
			t.Errorf("the witness outside has ended: %v", err)
		}
	})
	h.await(t, "vm1", wayOut+"; test -e /run/miniswarm/saw-engine-rules") // only rules that were there can be lost
	h.run(t, "vm1", "systemctl restart nftables; fails timeout 2 "+wayOut)
	h.await(t, "vm1", "fails miniswarm doctor --local >found; grep 'systemctl restart docker' found")
	h.run(t, "vm1", "systemctl restart docker")
	h.await(t, "vm1", wayOut+"; miniswarm doctor --local | fails grep 'restart docker'")
}

// remove purges the package from vm2 before it has left, and from vm1 afterwards.
func (h *bootedHosts) remove(t *testing.T) {
	h.run(t, "vm2", "apt-get remove -y miniswarm; apt-get purge -y miniswarm; docker ps | grep shop_db",
		"stopped the proxy", "had not left its cluster", "miniswarm leave --force")
	h.await(t, "vm2", "fails pgrep -l miniswarm")
	h.onBoth(t, `test -e /usr/bin/miniswarm || apt-get install -y /mnt/packages/miniswarm_1.0.1_*.deb
		miniswarm start; miniswarm leave --force
		apt-get purge -y miniswarm >purged 2>&1; fails grep 'not left' purged
		{ docker ps -aq; nft list tables; pgrep -l miniswarm || true; } | fails grep -e miniswarm -e '^[0-9a-f]*$'
		find /etc /run /usr /var -xdev -name '*miniswarm*' | fails grep .`)
	h.run(t, "vm2", "docker volume inspect shop_data")
}
