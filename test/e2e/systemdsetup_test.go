package e2e

import (
	"os"
	"path/filepath"
	"testing"
)

// mockArchive defines a shell function that adds a package to the host's apt repository, because the hosts reach no
// mirror: offer NAME FILE [UNIT [CONTROL-FIELD [LAST-COMMAND]]]. Like Debian's, the package enables and starts its unit.
const mockArchive = `
offer() (
	cd "$(mktemp -d)"; chmod 755 .; mkdir -p DEBIAN usr/lib/systemd/system /srv/apt
	printf '%s\n' "Package: $1" "Version: 9:$(date +%s%N)" 'Architecture: all' 'Maintainer: test' 'Description: mock' \
		${4:+"$4"} >DEBIAN/control
	install -D /bin/true ".$2"
	if [ -n "$3" ]; then
		printf '[Service]\nExecStart=sleep infinity\n[Install]\nWantedBy=multi-user.target\n' >usr/lib/systemd/system/$3
		printf '%s\n' '#!/bin/sh' "systemctl enable $3" "deb-systemd-invoke start $3" "$5" >DEBIAN/postinst
		chmod 755 DEBIAN/postinst
	fi
	deb=/srv/apt/$1.deb
	dpkg-deb --build . $deb
	printf '%s\n' "$(cat DEBIAN/control)" "Filename: ./$1.deb" "Size: $(stat -c %s $deb)" \
		"SHA256: $(sha256sum $deb | cut -c -64)" '' >$deb.entry
	cat /srv/apt/*.entry >/srv/apt/Packages
	rm -rf /var/lib/apt/lists/*
)
`

// scripts/setup.sh leaves a server's own services and packages alone.
func TestSetupKeepsWhatTheHostHas(t *testing.T) {
	needLab(t)
	t.Parallel()
	dir := t.TempDir()
	for name, text := range map[string]string{
		"setup.sh":   readFile(t, "../../scripts/setup.sh"),
		"engines.sh": "#!/bin/sh\nls /usr/share/keyrings/debian-archive-keyring.gpg\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	h := bootHosts(t, dir)
	h.awaitBoot(t)
	h.onBoth(t, mockArchive+`
		rm -f /etc/apt/sources.list.d/*; echo 'deb [trusted=yes] file:/srv/apt ./' >/etc/apt/sources.list
		for program in go modprobe mkfs.ext4; do ln -s /bin/true /usr/local/bin/$program; done
		systemctl disable --now docker.socket docker.service; dpkg --purge docker.io
		offer haproxy /usr/sbin/haproxy haproxy.service; dpkg -i /srv/apt/haproxy.deb
		offer docker-registry /usr/bin/docker-registry docker-registry.service`)

	for _, c := range []struct{ name, host, script string }{
		{"only new units are disabled", "vm1", `
			offer docker.io /usr/sbin/dockerd docker.service
			/mnt/setup.sh demo
			for unit in haproxy containerd ssh; do systemctl is-enabled $unit; systemctl is-active $unit; done
			for unit in docker docker-registry; do
				test "$(systemctl is-enabled $unit)" = disabled; fails systemctl is-active $unit
			done
			test ! -e /usr/sbin/policy-rc.d`},
		{"the keyring is installed", "vm1", `
			keyring=/usr/share/keyrings/debian-archive-keyring.gpg
			rm $keyring; offer debian-archive-keyring $keyring
			/mnt/setup.sh engines`},
		{"a failed installation leaves no unit enabled", "vm1", `
			dpkg --purge docker-registry; systemctl daemon-reload
			offer docker-registry /usr/bin/docker-registry docker-registry.service '' 'exit 1'
			fails /mnt/setup.sh demo
			test "$(systemctl is-enabled docker-registry)" = disabled`},
		{"a conflicting package stays", "vm2", `
			offer docker.io /usr/sbin/dockerd docker.service 'Conflicts: haproxy'
			/mnt/setup.sh demo 2>&1 | tee log
			ls /usr/sbin/haproxy; grep 'remove is disabled' log`},
	} {
		t.Run(c.name, func(t *testing.T) { h.run(t, c.host, mockArchive+c.script) })
	}
}
