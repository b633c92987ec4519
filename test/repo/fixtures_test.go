package repo

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/testkit/need"
)

const testOfAFixture = `package m

import (
	"os"
	"testing"
)

func Test(t *testing.T) {
	if _, err := os.Stat("/var/lib/miniswarm-releases/old"); err != nil {
		t.Fatal(err)
	}
}
`

// A test that needs what another target has installed fails in CI, even if Go has cached its success.
func TestCIHidesFixtures(t *testing.T) {
	need.Root(t, "unshare", "mount")
	if !strings.Contains(read(t, ".ci/run"), "\nscripts/without-fixtures.sh make test\n") {
		t.Error(".ci/run does not hide the fixtures from make test")
	}
	dir := t.TempDir()
	for name, text := range map[string]string{"go.mod": "module m\ngo 1.26\n", "m_test.go": testOfAFixture} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	// The machine's own /var/lib stays untouched. Its other directories stay visible: one may have this checkout.
	const script = `
		hide=$PWD/scripts/without-fixtures.sh
		cd "$0"
		mkdir lib
		mount -t tmpfs none lib
		for dir in /var/lib/*/; do
			case $dir in /var/lib/miniswarm-*) continue ;; esac
			mkdir "${dir#/var/}"
			mount --rbind "$dir" "${dir#/var/}"
		done
		mount --move lib /var/lib
		mkdir -p /var/lib/miniswarm-releases/old /var/lib/miniswarm-lab/running
		go test .
		go test . | grep cached
		"$hide" go test . || echo "exit $?"
		"$hide" touch /var/lib/miniswarm-lab/running/file
		test -d /var/lib/miniswarm-releases/old`
	cmd := exec.CommandContext(t.Context(), "unshare", "--mount", "sh", "-ec", script, dir)
	cmd.Env = append(os.Environ(), "GOFLAGS="+strings.ReplaceAll(os.Getenv("GOFLAGS"), "-count=1", ""))
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
	for _, want := range []string{"old: no such file", "exit 1"} {
		if !strings.Contains(string(out), want) {
			t.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
}
