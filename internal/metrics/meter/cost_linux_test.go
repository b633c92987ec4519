package meter

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"
)

// BenchmarkSample50 samples 50 replicas, each with its own open files of a real cgroup. It needs root.
func BenchmarkSample50(b *testing.B) {
	m := New("", b.TempDir())
	defer m.Release()
	var containers []Container
	for i := range 50 {
		c := Container{TaskID: fmt.Sprint(i), ID: fmt.Sprintf("miniswarm-benchmark-%d-%d", os.Getpid(), i)}
		c.PID = startInGroups(b, m.cgroups, c.ID, "sleep", "3600")
		containers = append(containers, c)
	}
	if use := m.Sample(containers).Tasks[49].Use; !use.Memory.Known() || !use.OpenConnections.Known() {
		b.Fatalf("got %+v", use)
	}
	var cost time.Duration
	for range b.N {
		time.Sleep(time.Second) // the CPU's caches are cold in real life too
		cost += cpuTimeOf(func() { m.Sample(containers).Encode() })
	}
	b.ReportMetric(float64(cost)/float64(b.N), "ns/op")
	b.ReportMetric(100*cost.Seconds()/float64(b.N), "%core")
}

// startInGroups starts a process in a new network namespace and in new cgroups with that name.
func startInGroups(b testing.TB, h hierarchies, name string, argv ...string) (pid int) {
	if os.Geteuid() != 0 {
		b.Skip("needs root")
	}
	cmd, dirs := exec.Command(argv[0], argv[1:]...), map[string]bool{}
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Setpgid: true, Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		b.Skipf("needs network namespaces: %v", err)
	}
	b.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		_ = cmd.Wait()
		for dir := range dirs {
			_ = os.Remove(dir)
		}
	})
	for _, controller := range []string{"cpu", "cpuacct", "memory", "pids", unified} {
		if m, mounted := h[controller]; mounted {
			dir := m.dir + "/" + name
			dirs[dir] = true
			if err := os.MkdirAll(dir, 0o755); err != nil {
				b.Skipf("needs writable control groups: %v", err)
			}
			if err := os.WriteFile(dir+"/cgroup.procs", fmt.Append(nil, cmd.Process.Pid), 0); err != nil {
				b.Fatal(err)
			}
		}
	}
	return cmd.Process.Pid
}
