package e2e

import (
	"path/filepath"
	"testing"
)

// buildClient builds the client that macOS and Windows get, for Linux. Call it before t.Parallel: a compiler beside
// labs would starve their daemons.
func buildClient(t *testing.T) string {
	needLab(t)
	client := filepath.Join(t.TempDir(), "miniswarm")
	if err := goBuild(client, "github.com/miniswarm/miniswarm/cmd/miniswarm", "0", "-tags", "client"); err != nil {
		t.Fatal(err)
	}
	return client
}

// setUpLaptop starts an sshd on vm1. The client runs there, and reaches the daemon only through it. Every host
// name leads there, and chooses the key of the same name.
func (s *shop) setUpLaptop(t *testing.T) {
	s.shell(t, startSSH+`sed -i 's/^root:[^:]*:/root:*:/' /etc/passwd # sshd refuses an account that is locked
sed -i 's|/run/keys/user$|/run/keys/%n\nHostName 127.0.0.1\nUser root|' /etc/ssh/ssh_config
ln -s user 127.0.0.1`)
	eventually(t, "sshd answers", stepTimeout, func() error {
		_, err := s.Output(t.Context(), "vm1", "ssh", "root@127.0.0.1", "true")
		return err
	})
}

// laptop returns the beginning of the owner's command line. After the power loss, sshd may be gone.
func (s *shop) laptop() []string {
	if s.deadHost != "" {
		return []string{s.binary}
	}
	return []string{s.client, "--host", "ssh://root@127.0.0.1"}
}

// useLaptop runs what the client does in its own way, or has in other packages than the daemon.
func (s *shop) useLaptop(t *testing.T) {
	for script, want := range map[string]string{
		`"$@" backup cluster.backup`:   "Saved and verified",
		`"$@" doctor --all || true`:    "Checked ",
		`"$@" top --once`:              "shop_web",
		`"$1" --help`:                  "(needs Linux)",
		`! "$1" lab up --nodes 3`:      "needs the full program for Linux",
		`! "$@" stop`:                  "ssh USER@HOST sudo miniswarm stop",
		`! "$1" service ls`:            "no cluster is named",
		`! "$1" service ls --stale`:    "no cluster is named",
		`! "$1" init`:                  "no cluster is named",
		`! "$1" version`:               "OS/Arch",
		`! "$1" ui`:                    "ui --sandbox",
		`"$1" __complete service scal`: "scale",
	} {
		expectParts(t, s.shell(t, "unset MINISWARM_HOST; cd '"+t.TempDir()+"'\n"+script, s.laptop()...), want)
	}
}
