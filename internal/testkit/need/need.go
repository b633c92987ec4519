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

// strictVariable fails a test that lacks privileges or programs. The make targets that prepare the machine set it, so
// that they cannot pass with tests left out.
const strictVariable = "MINISWARM_TEST_STRICT"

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
		lacks(t, "root on Linux, with CAP_SYS_ADMIN and CAP_NET_ADMIN")
	}
	Programs(t, programs...)
}

// Programs skips a test if one of the programs is missing.
func Programs(t testing.TB, programs ...string) {
	t.Helper()
	for _, program := range programs {
		if _, err := exec.LookPath(program); err != nil {
			lacks(t, program+", which scripts/setup.sh should install")
		}
	}
}

// Time skips a test with -short. It is for tests that take five seconds of CPU time or more, and have no smaller
// variant.
func Time(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("too slow for -short; 'make test-gate' runs it")
	}
}

func lacks(t testing.TB, what string) {
	t.Helper()
	if os.Getenv(strictVariable) == "1" {
		t.Fatal("this test needs", what)
	}
	t.Skip("needs", what)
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
