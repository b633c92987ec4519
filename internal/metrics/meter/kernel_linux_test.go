package meter

import (
	"fmt"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

// The other tests have files that imitate the kernel's. This one has the machine's own cgroups, of either version, with
// a name as the driver systemd chooses it.
func TestRealGroup(t *testing.T) {
	m := New("", t.TempDir())
	defer m.Release()
	c := Container{TaskID: "t", ID: fmt.Sprint("miniswarmtest", os.Getpid())}
	name := "docker-" + c.ID + ".scope"
	// The first child is killed at the memory limit. Then the shell spins.
	c.PID = startInGroups(t, m.cgroups, name, "sh", "-c",
		`trap '(x=x; while :; do x=$x$x; done); while :; do :; done' USR1; while sleep 0.1; do :; done`)
	limit := func(controller, v1, value1, v2, value2 string) {
		hierarchy := m.cgroups.of(controller)
		if hierarchy == unified {
			v1, value1 = v2, value2
		}
		if err := os.WriteFile(m.cgroups[hierarchy].dir+"/"+name+"/"+v1, []byte(value1), 0); err != nil {
			t.Skipf("needs the controller %s: %v", controller, err)
		}
	}
	await := func(right func(usage.Replica) bool) {
		t.Helper()
		report := m.Sample([]Container{c})
		wait.For(t, "the right figures", func() bool {
			time.Sleep(500 * time.Millisecond) // a sample spans several periods of the quota
			report = m.Sample([]Container{c})
			return len(report.Tasks) == 1 && right(report.Tasks[0].Use) && report.Node.Busy.Known()
		}, func() any { return report })
	}
	if swaps, _ := os.ReadFile("/proc/swaps"); after(swaps, "/") != nil {
		t.Skip("with swap, nothing is killed at the limit")
	}
	await(func(u usage.Replica) bool { // two threads are the shell, which has set its trap, and its sleep
		return u.CPULimit.Or(0) == 0 && u.MemoryLimit.Or(0) == 0 && u.Throttled.Or(0) == 0 && u.Threads.Or(2) == 2
	})
	limit("cpu", "cpu.cfs_quota_us", "10000", "cpu.max", "10000 100000")
	limit("memory", "memory.limit_in_bytes", "8M", "memory.max", "8M")
	if err := syscall.Kill(c.PID, syscall.SIGUSR1); err != nil {
		t.Fatal(err)
	}
	await(func(u usage.Replica) bool {
		return u.CPULimit == known(0.1) && u.CPU.Or(0) > 0.07 && u.CPU.Or(0) < 0.13 && u.Throttled.Or(0) > 0.5 &&
			u.ThrottledTime.Or(0) > 0.1 && u.Waiting.Or(1) > 0.5 && u.MemoryLimit == known(8<<20) &&
			u.Memory.Or(8<<20) < 8<<20 && u.Kills.Or(0) >= 1 && u.OpenConnections == known(0) &&
			u.Cache.Known() && !u.Unanswered.Known() // it listens on no port
	})
}
