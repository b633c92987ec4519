// Package need decides whether a test can run on this machine. Call it before the test builds, opens or starts
// anything.
package need

import (
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
)

// The bits of capabilities(7).
const (
	capNetAdmin = 1 << 12
	capSysAdmin = 1 << 21
)

// Root skips a test unless it may mount file systems, and create and configure network namespaces. The user ID alone
// does not tell: root in an ordinary container may do neither. Root then checks the programs, as [Programs] does.
func Root(t testing.TB, programs ...string) {
	t.Helper()
	const wanted = capNetAdmin | capSysAdmin
	if os.Geteuid() != 0 || capabilities(t)&wanted != wanted {
		t.Skip("needs root on Linux, with CAP_SYS_ADMIN and CAP_NET_ADMIN")
	}
	Programs(t, programs...)
}

// Programs ends a test if one of the programs is missing. With -short it skips the test. Otherwise it fails it, so
// that CI cannot pass without the test.
func Programs(t testing.TB, programs ...string) {
	t.Helper()
	end := t.Fatalf
	if testing.Short() {
		end = t.Skipf
	}
	for _, program := range programs {
		if _, err := exec.LookPath(program); err != nil {
			end("%s is missing; 'scripts/setup.sh test' installs it, and -short skips the tests that need it", program)
		}
	}
}

// capabilities returns the effective capabilities of this process. Systems other than Linux have none.
func capabilities(t testing.TB) uint64 {
	t.Helper()
	status, err := os.ReadFile("/proc/self/status")
	if err != nil {
		return 0
	}
	_, rest, _ := strings.Cut(string(status), "\nCapEff:\t")
	digits, _, _ := strings.Cut(rest, "\n")
	bits, err := strconv.ParseUint(digits, 16, 64)
	if err != nil {
		t.Fatalf("read CapEff in /proc/self/status: %v", err)
	}
	return bits
}
