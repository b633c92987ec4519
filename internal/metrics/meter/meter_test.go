package meter

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

// The files in these tests have the formats of the kernel's Documentation/admin-guide/cgroup-v2.rst, cgroup-v1/,
// accounting/psi.rst and filesystems/proc.rst.

// kernel is a directory with proc and cg, where cgroups are mounted.
type kernel struct {
	t   *testing.T
	dir string
	now time.Time
}

func (k *kernel) write(files map[string]string) {
	k.t.Helper()
	for name, text := range files {
		name = filepath.Join(k.dir, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			k.t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text+"\n"), 0o644); err != nil {
			k.t.Fatal(err)
		}
	}
}

// newKernel has the process 7 in a network namespace. Each mount is "ROOT DIR TYPE OPTIONS".
func newKernel(t *testing.T, namespace string, mounts ...string) (*kernel, *Meter) {
	k, info := &kernel{t: t, dir: t.TempDir(), now: time.Unix(1e9, 0)}, "22 1 0:21 / /proc rw - proc proc rw"
	for _, m := range mounts {
		f := strings.Fields(m)
		info += fmt.Sprintf("\n30 22 0:26 %s %s/%s rw shared:4 - %s cgroup rw,%s", f[0], k.dir, f[1], f[2], f[3])
	}
	k.write(map[string]string{"proc/self/mountinfo": info, "proc/self/ns/x": "", "proc/7/ns/x": ""})
	for process, link := range map[string]string{"self": "net:[1]", "7": namespace} {
		if err := os.Symlink(link, k.dir+"/proc/"+process+"/ns/net"); err != nil {
			t.Fatal(err)
		}
	}
	m := New(k.dir+"/proc", k.dir)
	m.now = func() time.Time { return k.now }
	t.Cleanup(m.Release)
	return k, m
}

var (
	mountsV2 = []string{"/ cg cgroup2 nsdelegate"}
	mountsV1 = []string{"/ cg/cpu cgroup cpu,cpuacct", "/ cg/memory cgroup memory", "/ cg/pids cgroup pids"}
	web      = []Container{{TaskID: "t", ID: "abc", PID: 7}}
	known    = usage.Known
)

func pressure(micros int) string {
	return fmt.Sprintf("some avg10=1.00 avg60=0.00 avg300=0.00 total=%d\nfull avg10=0.00 avg60=0.00 avg300=0.00 total=9",
		micros)
}

// groupV2 returns the files of a group after n times two seconds.
func groupV2(dir string, n int, cpuMax, memoryMax string) map[string]string {
	return map[string]string{
		dir + "/cpu.stat": fmt.Sprintf("usage_usec %d\nuser_usec 1\nsystem_usec 2\nnr_periods %d\nnr_throttled %d\n"+
			"throttled_usec %d", n*1e6, n*20, n*15, n*5e5),
		dir + "/cpu.max": cpuMax, dir + "/cpu.pressure": pressure(n * 25e4), dir + "/pids.current": "3",
		dir + "/memory.current": "5000", dir + "/memory.max": memoryMax,
		dir + "/memory.stat":   "anon 1\nfile 2\ninactive_anon 3\ninactive_file 1000\nactive_file 4",
		dir + "/memory.events": "low 0\nhigh 0\nmax 9\noom 4\noom_kill 2\noom_group_kill 0",
	}
}

func groupV1(group string, n int, quota, limit string) map[string]string {
	cpu, memory := "cg/cpu"+group, "cg/memory"+group
	return map[string]string{
		cpu + "/cpu.stat":      fmt.Sprintf("nr_periods %d\nnr_throttled %d\nthrottled_time %d00000000", n*20, n*15, n*5),
		cpu + "/cpuacct.usage": fmt.Sprint(n, "000000000"), "cg/pids" + group + "/pids.current": "3",
		cpu + "/cpu.cfs_quota_us": quota, cpu + "/cpu.cfs_period_us": "100000",
		memory + "/memory.usage_in_bytes": "5000", memory + "/memory.limit_in_bytes": limit,
		memory + "/memory.stat":                "inactive_file 7\ntotal_inactive_file 1000\ntotal_active_file 4",
		memory + "/memory.oom_control":         "oom_kill_disable 0\nunder_oom 0\noom_kill 2",
		"cg/unified" + group + "/cpu.pressure": pressure(n * 25e4),
	}
}

func inV1(group string) string {
	return fmt.Sprintf("4:pids:%s\n3:memory:%[1]s\n2:cpu,cpuacct:%[1]s\n1:name=systemd:%[1]s\n0::%[1]s", group)
}

func TestReplicaInEachLayout(t *testing.T) {
	limited := usage.Replica{
		CPU: known(0.5), CPULimit: known(0.5), Throttled: known(0.75), ThrottledTime: known(0.25), Waiting: known(0.125),
		Memory: known(4000), MemoryLimit: known(8192), Kills: known(2), Threads: known(3), Cache: known(4),
	}
	free, noPressure := limited, limited
	free.CPULimit, free.MemoryLimit, noPressure.Waiting = known(0), known(0), usage.Value{}
	const scope = "/system.slice/docker-abc.scope"
	for name, c := range map[string]struct {
		mounts []string
		cgroup string
		files  func(n int) map[string]string
		want   usage.Replica
	}{
		"v2, systemd, a process in a group below": {mountsV2, "0::" + scope + "/init.scope",
			func(n int) map[string]string { return groupV2("cg"+scope, n, "50000 100000", "8192") }, limited},
		"v2, cgroupfs, no limits": {mountsV2, "0::/docker/abc",
			func(n int) map[string]string { return groupV2("cg/docker/abc", n, "max 100000", "max") }, free},
		"v2, a part is mounted": {[]string{"/lxc/1 cg cgroup2 rw"}, "0::/lxc/1/docker/abc",
			func(n int) map[string]string { return groupV2("cg/docker/abc", n, "max 100000", "max") }, free},
		"v1, systemd": {mountsV1, inV1(scope),
			func(n int) map[string]string { return groupV1(scope, n, "50000", "8192") }, noPressure},
		"hybrid, cgroupfs, no limits": {append([]string{"/ cg/unified cgroup2 rw"}, mountsV1...), inV1("/docker/abc"),
			func(n int) map[string]string { return groupV1("/docker/abc", n, "-1", "9223372036854771712") }, free},
	} {
		k, m := newKernel(t, "net:[1]", c.mounts...) // the node's network
		k.write(map[string]string{"proc/7/cgroup": c.cgroup, "proc/7/net/snmp": snmp(0, 1, 1)})
		k.write(c.files(1))
		if first := m.Sample(web).Tasks[0].Use; first.CPU.Known() || first.Throttled.Known() || !first.Memory.Known() {
			t.Errorf("%s: at first %+v", name, first)
		}
		k.now = k.now.Add(2 * time.Second)
		k.write(c.files(2))
		if got := m.Sample(web).Tasks[0].Use; got != c.want {
			t.Errorf("%s:\ngot  %+v\nwant %+v", name, got, c.want)
		}
		if got := m.Sample([]Container{{TaskID: "t", ID: "other", PID: 7}}).Tasks; got != nil || len(m.replicas) > 0 {
			t.Errorf("%s: a process of another container gave %+v", name, got)
		}
	}
}

func TestIdleReplicaIsReadLessOften(t *testing.T) {
	k, m := newKernel(t, "net:[2]", mountsV2...)
	k.write(map[string]string{"proc/7/cgroup": "0::/abc"})
	for i, step := range []struct {
		what       string
		after      time.Duration
		cpu        int
		wantMemory float64
	}{
		{"the first sample", 0, 1, 1000},
		{"idle", time.Second, 1, 1000},
		{"it has run", time.Second, 2, 3000},
		{"idle again", idleRefresh - time.Second, 2, 3000},
		{"idle for long", time.Second, 2, 5000},
	} {
		k.now = k.now.Add(step.after)
		k.write(groupV2("cg/abc", step.cpu, "max 100000", "max"))
		k.write(map[string]string{
			"cg/abc/memory.current": fmt.Sprint(2000 + 1000*i), "cg/abc/cpu.pressure": pressure(i * 1e5),
			"proc/7/net/snmp": snmp(0, i, 0),
		})
		got := m.Sample(web).Tasks[0].Use
		if got.Memory != known(step.wantMemory) {
			t.Errorf("%s: memory %v, want %v", step.what, got.Memory, step.wantMemory)
		}
		// A replica that hangs or gets no CPU is idle too, and its clients and its waiting must show at once.
		if showsDemand := got.NewConnections.Or(0) > 0 && got.Waiting.Or(0) > 0; i > 0 && !showsDemand {
			t.Errorf("%s: %v new connections, waiting %v", step.what, got.NewConnections, got.Waiting)
		}
	}
}

func TestNodeIsTheMachineOrItsEnclosure(t *testing.T) {
	whole := usage.Node{
		CPUs: known(2), Busy: known(1.5), Steal: known(0.5), ReplicaCPU: known(0), Waiting: known(0.5),
		Memory: known(3 << 20), MemoryTotal: known(4 << 20), Room: known(1<<20 + 2<<10),
	}
	enclosed := usage.Node{
		CPUs: known(0.75), Busy: known(0.5), ReplicaCPU: known(0), Waiting: known(0.125),
		Memory: known(4000), MemoryTotal: known(8192), Room: known(8192 - 4000 + 4 + 2<<10),
	}
	for name, c := range map[string]struct {
		init, limited, engineDir string
		want                     usage.Node
	}{
		"a machine":                     {"/init.scope", "cg/system.slice", "", whole},
		"a limit on init alone":         {"/init.scope", "cg/init.scope", "", whole},
		"a host of a lab":               {"/lab/vm1/host", "cg/lab/vm1", "", enclosed},
		"a system container":            {"/init.scope", "cg", "", enclosed},
		"a container beside the engine": {"/", "cg", "/missing", whole},
	} {
		k, m := newKernel(t, "net:[2]", mountsV2...)
		var got usage.Node
		for n := 1; n <= 2; n++ {
			k.now = k.now.Add(2 * time.Second)
			k.write(groupV2(c.limited, n, "75000 100000", "8192"))
			k.write(map[string]string{
				"proc/1/cgroup": "0::" + c.init, "proc/pressure/cpu": pressure(n * 1e6),
				"proc/stat": fmt.Sprintf("cpu  %d 0 %d %d %[3]d 0 0 %d %[1]d 0\ncpu0 1\ncpu1 1\nintr 5 %[5]s",
					n*150, n*50, n*50, n*100, strings.Repeat("0 ", 5000)),
				"proc/meminfo": "MemTotal:       4096 kB\nMemFree:  1 kB\nMemAvailable:   1024 kB\nSwapFree: 2 kB",
			})
			cpus, memory := m.Survey([]string{k.dir + c.engineDir})
			if limited := c.want == enclosed; (cpus == 0.75) != limited || (memory == 8192) != limited {
				t.Errorf("%s: the limits are %v and %v", name, cpus, memory)
			}
			got = m.Sample(nil).Node
		}
		if got.StateTotal.Or(0) == 0 || got.DiskFree.Known() != (c.engineDir == "") {
			t.Errorf("%s: disks: %+v", name, got)
		}
		var none usage.Value
		got.DiskFree, got.DiskTotal, got.StateFree, got.StateTotal = none, none, none, none
		if got != c.want {
			t.Errorf("%s:\ngot  %+v\nwant %+v", name, got, c.want)
		}
	}
}

func snmp(opened, accepted, established int) string {
	return fmt.Sprintf("Ip: Forwarding\nIp: 1\nTcp: MaxConn ActiveOpens PassiveOpens CurrEstab\nTcp: -1 %d %d %d\nUdp: A",
		opened, accepted, established)
}

func TestOnlyConnectionsOfClientsAreOpen(t *testing.T) {
	k, m := newKernel(t, "net:[2]", mountsV2...)
	k.write(groupV2("cg/abc", 1, "max 100000", "max"))
	k.write(map[string]string{"proc/7/cgroup": "0::/abc"})
	const (
		listener = "   0: 00000000:0050 00000000:0000 0A 0\n"
		client   = "   1: 0A00000A:0050 0B00000B:9000 01 0\n"
		ended    = "   2: 0A00000A:0050 0B00000B:9001 06 0\n"
		database = "   3: 0A00000A:8000 0C00000C:1538 01 0\n"
		itself   = "   4: 7F00007F:0050 7F00007F:8001 01 0\n   5: 7F00007F:8001 7F00007F:0050 01 0\n"
	)
	for i, step := range []struct {
		snmp, table string
		fresh, open usage.Value
	}{
		{snmp(0, 100_000, 100_000), "not needed", usage.Value{}, known(100_000)},
		{snmp(2, 100_200, 4), listener + client + ended + database + itself, known(2), known(1)},
		{snmp(2, 100_300, 3), listener + client + client + database, known(1), known(2)},
		{snmp(2, 100_300, 3), "not needed", known(0), known(2)},
		{snmp(2, 100_300, 0), "not needed", known(0), known(0)},
	} {
		k.now = k.now.Add(100 * time.Second)
		k.write(map[string]string{"proc/7/net/snmp": step.snmp, "proc/7/net/tcp": step.table})
		if got := m.Sample(web).Tasks[0].Use; got.NewConnections != step.fresh || got.OpenConnections != step.open {
			t.Errorf("step %d: %v new, %v open", i, got.NewConnections, got.OpenConnections)
		}
	}
}

// The kernel's own tables have a loopback connection as the parser expects it.
func TestRealTables(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	conn, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	s := sockets{listening: map[string]bool{}, established: map[string]int{}}
	port := fmt.Sprintf("%04X", l.Addr().(*net.TCPAddr).Port)
	if err := s.addTable("/proc/self/net/tcp"); err != nil || !s.listening[port] || s.established[port] != 0 {
		t.Errorf("port %s: %+v, %v", port, s, err)
	}
	var all files
	defer all.close()
	if tcp := parseTCPCounters(new(buffer).read(all.open("/proc/self", "net/snmp"))); !(tcp.established >= 1) {
		t.Errorf("got %+v", tcp)
	}
}

func FuzzParsers(f *testing.F) {
	f.Add([]byte(snmp(1, 2, 3)))
	f.Add([]byte(pressure(1)))
	f.Add([]byte("cpu  1 2 3 4 5 6 7 8\ncpu0"))
	f.Add([]byte("0: 0100007F:0050 00000000:0000 01 0"))
	f.Fuzz(func(_ *testing.T, text []byte) {
		parseTCPCounters(text)
		parseStat(text)
		stalled(text)
		(&sockets{listening: map[string]bool{}, established: map[string]int{}}).add(text)
	})
}

func TestSwapIsRoomAsFarAsTheEnclosureMayUseIt(t *testing.T) {
	const withoutSwap = 8192 - 4000 + 4
	for name, c := range map[string]struct {
		file, limit string
		want        float64
	}{
		"v2, none":     {"cg/vm1/memory.swap.max", "0", withoutSwap},
		"v2, some":     {"cg/vm1/memory.swap.max", "100", withoutSwap + 100},
		"v2, any":      {"cg/vm1/memory.swap.max", "max", withoutSwap + 2048},
		"v1, none":     {"cg/memory/vm1/memory.memsw.limit_in_bytes", "8192", withoutSwap},
		"v1, too much": {"cg/memory/vm1/memory.memsw.limit_in_bytes", "81920", withoutSwap + 2048},
	} {
		mounts, group, init := mountsV2, groupV2("cg/vm1", 1, "max 100000", "8192"), "0::/vm1/host"
		if strings.HasPrefix(name, "v1") {
			mounts, group, init = mountsV1, groupV1("/vm1", 1, "-1", "8192"), inV1("/vm1/host")
		}
		k, m := newKernel(t, "net:[2]", mounts...)
		k.write(group)
		k.write(map[string]string{
			c.file: c.limit, "proc/1/cgroup": init,
			"proc/meminfo": "MemTotal: 4096 kB\nMemAvailable: 1024 kB\nSwapFree: 2 kB",
		})
		m.Survey([]string{k.dir})
		if got := m.Sample(nil).Node.Room; got != known(c.want) {
			t.Errorf("%s: the room is %v, want %v", name, got, c.want)
		}
	}
}
