package meter

import (
	"bytes"
	"math"
	"path"

	"github.com/miniswarm/miniswarm/internal/base/diskspace"
	"github.com/miniswarm/miniswarm/internal/base/pathname"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

// machine measures the node as a whole.
type machine struct {
	files                   files
	stat, meminfo, pressure file
	// nodeCgroups has the files of the groups that limit the node, if there are any.
	nodeCgroups group
	opened      nodeCgroups

	watch                             stopwatch
	total, busy, steal, used, stalled counter
}

// nodeCgroups names the cgroups that limit a node which is itself a container, or a host of a lab. A group is "" if
// there is no limit.
type nodeCgroups struct{ cpu, memory string }

// findNodeCgroups returns the groups with the lowest limits among those around the node's first process. That process's
// own group does not count, and neither does the daemon's: their limits do not cover the node's containers.
func findNodeCgroups(proc string, h hierarchies) (e nodeCgroups, cpus, memory float64) {
	groups := h.groupsOf(proc + "/1")
	lowest := func(controller string, limit func(dir string) float64) (name string, least float64) {
		g, found := groups[h.of(controller)]
		for more := found; more; more = g != "/" {
			g = path.Dir(g)
			if l := limit(h[h.of(controller)].dir + g); l > 0 && (least == 0 || l < least) {
				name, least = g, l
			}
		}
		return name, least
	}
	var (
		opened files
		g      group
		b      buffer
	)
	defer opened.close()
	e.cpu, cpus = lowest("cpu", func(dir string) float64 {
		g.openCPU(&opened, h, func(string) string { return dir })
		return g.cpuLimit(&b)
	})
	e.memory, memory = lowest("memory", func(dir string) float64 {
		g.openMemory(&opened, h, dir)
		return g.memoryMax(&b)
	})
	return e, cpus, memory
}

func (m *Meter) openMachine(e nodeCgroups) *machine {
	n := &machine{opened: e}
	n.stat, n.meminfo = n.files.open(m.proc, "stat"), n.files.open(m.proc, "meminfo")
	n.pressure = n.files.open(m.proc, "pressure/cpu")
	if e.cpu != "" {
		groups := m.cgroups.groupsOf(m.proc + "/1")
		n.nodeCgroups.openCPU(&n.files, m.cgroups, func(hierarchy string) string {
			if g, ok := groups[hierarchy]; !ok || !pathname.Within(g, e.cpu) {
				return ""
			}
			return m.cgroups[hierarchy].dir + e.cpu
		})
	}
	if e.memory != "" {
		dir := m.cgroups[m.cgroups.of("memory")].dir + e.memory
		n.nodeCgroups.openMemory(&n.files, m.cgroups, dir)
		n.nodeCgroups.openSwap(&n.files, dir)
	}
	return n
}

func (m *Meter) sampleMachine() usage.Node {
	e := *m.limitCgroups.Load()
	if m.machine != nil && m.machine.opened != e {
		m.machine.files.close()
		m.machine = nil
	}
	if m.machine == nil {
		m.machine = m.openMachine(e)
	}
	use := m.machine.sampleCPUs(&m.buffer, m.machine.watch.lap(m.now()))
	m.machine.sampleMemory(&m.buffer, &use)
	use.StateFree, use.StateTotal = diskSpace(m.stateDir)
	for _, dir := range *m.engineDirs.Load() {
		if free, total := diskSpace(dir); free.Or(math.Inf(1)) < use.DiskFree.Or(math.Inf(1)) {
			use.DiskFree, use.DiskTotal = free, total
		}
	}
	return use
}

// sampleCPUs returns the node's CPU metrics for the seconds since the last call.
func (n *machine) sampleCPUs(b *buffer, seconds float64) usage.Node {
	t := parseStat(b.read(n.stat))
	total, busy, steal := n.total.growth(t.total), n.busy.growth(t.busy), n.steal.growth(t.steal)
	cpus, pressure := t.cpus, n.pressure
	busy, steal = cpus*busy/total, cpus*steal/total
	if limit := n.nodeCgroups.cpuLimit(b); limit > 0 && limit < cpus {
		cpus, pressure = limit, n.nodeCgroups.pressure
		busy, steal = n.used.growth(n.nodeCgroups.cpuTimes(b).used)/seconds, unknown
	}
	return usage.Node{
		CPUs: usage.Known(cpus), Busy: usage.Known(min(busy, cpus)), Steal: usage.Known(steal),
		Waiting: share(n.stalled.growth(stalled(b.read(pressure))), seconds),
	}
}

// ticks are the times of all CPUs together.
type ticks struct{ cpus, total, busy, steal float64 }

// parseStat reads /proc/stat.
func parseStat(text []byte) ticks {
	// The columns that follow are the times of guests, which user and nice include.
	const idle, iowait, steal = 3, 4, 7
	times := bytes.Fields(after(text, "cpu "))
	if len(times) <= steal {
		return ticks{unknown, unknown, unknown, unknown}
	}
	t := ticks{cpus: float64(bytes.Count(text, []byte("\ncpu"))), steal: number(times[steal])}
	for i, word := range times[:steal+1] {
		if t.total += number(word); i != idle && i != iowait {
			t.busy += number(word)
		}
	}
	return t
}

// sampleMemory sets the node's memory metrics.
func (n *machine) sampleMemory(b *buffer, use *usage.Node) {
	info := b.read(n.meminfo)
	size := func(key string) float64 { return 1024 * number(after(info, key)) }
	total, available, swap := size("MemTotal:"), size("MemAvailable:"), size("SwapFree:")
	used, room := total-available, available+swap
	if limit := n.nodeCgroups.memoryMax(b); limit > 0 && limit < total {
		var cache float64
		used, cache = n.nodeCgroups.memoryUsed(b)
		total, room = limit, min(room, max(0, limit-used+cache)+min(swap, n.nodeCgroups.swapMax(b)))
	}
	use.Memory, use.MemoryTotal, use.Room = usage.Known(used), usage.Known(total), usage.Known(room)
}

// diskSpace returns the bytes of a directory's file system that are free for every user, and all.
func diskSpace(dir string) (free, total usage.Value) {
	space, err := diskspace.Of(dir)
	if err != nil || space.Total == 0 {
		return free, total
	}
	return usage.Known(float64(space.Free)), usage.Known(float64(space.Total))
}
