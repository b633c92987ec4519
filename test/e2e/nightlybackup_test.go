package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// printedBlock returns the first block of shell commands on a page of the manual that has the text.
func printedBlock(t *testing.T, page, text string) string {
	t.Helper()
	for _, rest := range strings.Split(readFile(t, "../../docs/"+page), "```sh\n")[1:] {
		if block, _, _ := strings.Cut(rest, "```"); strings.Contains(block, text) {
			return block
		}
	}
	t.Fatalf("%s has no commands with %q", page, text)
	return ""
}

// The recipe of docs/backups.md runs as it is printed, on a host with systemd and the package's units.
// Then another host recovers from its repository, as docs/recovery.md says.
func TestTheNightlyBackupAsPrinted(t *testing.T) {
	needLab(t)
	t.Parallel()
	h := bootWithRestic(t)
	const (
		env       = "set -a; . /etc/miniswarm/backup.env; "
		snapshots = env + "restic list snapshots --no-lock | sort"
		data      = "cd /var/lib/docker/volumes/data/_data; "
		sums      = data + "stat -c '%n %a %u %s' *; sha256sum *"
		state     = "systemctl show -P SubState miniswarm-backup"
		dropIn    = "/etc/systemd/system/miniswarm-backup.service.d/"
	)
	again := printedBlock(t, "reference/backups.md", "reset-failed")
	h.run(t, "vm1", `miniswarm init --advertise-addr 192.168.77.11 --dispatcher-heartbeat 20s
		tar -C /mnt/witness -c witness | docker import - witness:1; miniswarm image push witness:1
		miniswarm service create -q --name db --mount src=data,dst=/data --update-monitor 1s witness:1 /witness
		mkdir /disk /media/backup; `+data+`echo monday >day; head -c 3000000 /dev/urandom >large; chown 70 large`)

	recipe := printedBlock(t, "backups.md", "restic init")
	if _, err := h.try(t.Context(), "vm1", recipe); err == nil {
		t.Error("the recipe works without its disk")
	}
	h.run(t, "vm1", `test -z "$(ls /media/backup)"; systemctl stop miniswarm-backup; rm -r /etc/miniswarm
		mount --bind /disk /media/backup`)
	h.run(t, "vm1", recipe)
	monday := strings.TrimSpace(h.run(t, "vm1", snapshots))

	// Three snapshots are of one week long ago. The newest stands for that week, and restic may keep the oldest of all.
	// Seven later ones stay as the last daily backups, however far the clock is ahead of them.
	h.run(t, "vm1", env+`for day in 01-07 01-08 01-09 02-03 02-04 02-05 02-06 02-07 02-08 02-09; do
		echo $day | restic backup -q --stdin --stdin-filename miniswarm.tar --host shop --time "2020-$day 03:30:00"
		done`)
	// From here on, a day passes between any two starts.
	h.run(t, "vm1", "mkdir "+dropIn+`; { printf '[Service]\nExecStart=\n'
		systemctl cat miniswarm-backup | sed -n '/^ExecStart=/s/ 4h / 1ms /p'; } >/run/day
		mv /run/day `+dropIn+"day.conf; systemctl daemon-reload")

	// Without the disk, and with a volume that is missing, neither restic nor the cluster gets a backup.
	before := h.run(t, "vm1", snapshots)
	h.run(t, "vm1", `docker volume create extra; umount /media/backup`)
	h.await(t, "vm1", "miniswarm volume ls | grep extra")
	h.run(t, "vm1", "fails sh -c '"+again+`'; test -z "$(ls /media/backup)"; mount --bind /disk /media/backup
		journalctl --sync; journalctl -u miniswarm-backup -n 20`, "Is there a repository")
	h.run(t, "vm1", `miniswarm service create -q --name job --mode replicated-job --mount src=gone,dst=/data \
		witness:1 /witness say done`)
	h.await(t, "vm1", "docker container prune -f; docker volume rm gone")
	h.await(t, "vm1", "miniswarm volume ls >list; fails grep gone list")
	h.run(t, "vm1", "fails sh -c '"+again+`'; miniswarm service rm job; systemctl stop miniswarm-backup
		journalctl --sync; journalctl -u miniswarm-backup -n 20; miniswarm info`, "volume gone on vm1", "with 1 volume,")
	if after := h.run(t, "vm1", snapshots); after != before {
		t.Errorf("failed backups have changed the snapshots from\n%sto\n%s", before, after)
	}

	// The machine was off at night, and its daemon is not there when the timer makes up for that.
	h.run(t, "vm1", data+`echo tuesday >day; systemctl reset-failed miniswarm-backup
		systemctl stop miniswarm-backup.timer miniswarm.socket miniswarm
		touch -c -d '2 days ago' /var/lib/systemd/timers/stamp-miniswarm-backup.timer
		systemctl start miniswarm-backup.timer`)
	h.await(t, "vm1", state+" | grep auto-restart")
	h.run(t, "vm1", "systemctl start miniswarm")
	h.await(t, "vm1", "miniswarm volume export --dry-run data")
	h.run(t, "vm1", `printf '[Service]\nRestartSec=5s\n' >`+dropIn+"soon.conf; systemctl daemon-reload") // time passes
	h.await(t, "vm1", state+" | grep dead; miniswarm info | grep 'with 2 volumes,'")
	kept := h.run(t, "vm1", env+"restic snapshots", monday[:8], "2020-01-09", "2020-02-04")
	if strings.Contains(kept, "2020-01-08") {
		t.Errorf("nothing was forgotten:\n%s", kept)
	}
	h.run(t, "vm1", env+"restic dump "+monday+" miniswarm.tar | tar -xO volumes/data/day", "monday")

	want := h.run(t, "vm1", sums)
	h.run(t, "vm1", `systemctl stop miniswarm.socket miniswarm
		tar -C / -c etc/miniswarm media/backup | ssh vm2 tar -C / -x`)
	h.run(t, "vm2", printedBlock(t, "recovery.md", "restic"), "recovered with its data")
	h.await(t, "vm2", "docker ps | grep db.1")
	if got := h.run(t, "vm2", sums); got != want {
		t.Errorf("the volume had\n%sand has\n%s", want, got)
	}
}

// bootWithRestic returns hosts that have the package, this machine's restic, and the witness in /mnt/witness.
func bootWithRestic(t *testing.T) *bootedHosts {
	must := func(path string, err error) string {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return path
	}
	built, packages := must(builtOnce()), must(packagesOnce())
	h := bootHosts(t, must(os.MkdirTemp(built, "nightly"))) // TestMain removes it, even after a panic
	for to, from := range map[string]string{
		"packages": packages, "witness": filepath.Join(built, "witness-1"), "restic": must(exec.LookPath("restic")),
	} {
		if out, err := exec.Command("cp", "-RL", from, filepath.Join(h.dir, to)).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	h.awaitBoot(t)
	h.onBoth(t, "install /mnt/restic /usr/bin; dpkg -i /mnt/packages/miniswarm_1.0.0_*.deb")
	return h
}
