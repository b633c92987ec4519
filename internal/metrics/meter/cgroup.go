package meter

import (
	"bytes"
	"math"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/internal/base/pathname"
)

// This file finds the cgroups of a process, in v1 or v2, and reads their CPU and memory counters.

// unified stands for the hierarchy of version 2 where the name of a controller is expected.
const unified = ""

// mount is a mounted hierarchy: dir shows the group root.
type mount struct{ dir, root string }

// hierarchies has the mounts of cgroups by controller. A machine with version 1 may have the unified hierarchy too,
// without controllers. Its groups still report pressure stall information (PSI).
type hierarchies map[string]mount

func findHierarchies(proc string) hierarchies {
	text, _ := os.ReadFile(proc + "/self/mountinfo") // without it, all groups are unknown
	found := hierarchies{}
	for line := range strings.Lines(string(text)) {
		left, right, _ := strings.Cut(line, " - ")
		where, what := strings.Fields(left), strings.Fields(right)
		if len(where) < 5 || len(what) < 3 {
			continue
		}
		var controllers []string
		switch what[0] {
		case "cgroup":
			controllers = strings.Split(what[2], ",")
		case "cgroup2":
			controllers = []string{unified}
		}
		for _, c := range controllers {
			if have, ok := found[c]; !ok || len(where[3]) < len(have.root) {
				found[c] = mount{dir: where[4], root: where[3]}
			}
		}
	}
	return found
}

// of returns the hierarchy that has a controller.
func (h hierarchies) of(controller string) string {
	if _, v1 := h[controller]; v1 {
		return controller
	}
	return unified
}

// groupsOf returns the groups of a process by hierarchy, relative to the mounts. It leaves out those that no mount
// shows.
func (h hierarchies) groupsOf(process string) map[string]string {
	text, _ := os.ReadFile(process + "/cgroup") // a process that has exited is in no group
	groups := map[string]string{}
	for line := range strings.Lines(string(text)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(fields) < 3 || slices.Contains(strings.Split(fields[2], "/"), "..") {
			continue
		}
		for c := range strings.SplitSeq(fields[1], ",") {
			if m, mounted := h[c]; mounted && pathname.Within(fields[2], m.root) {
				groups[c] = path.Join("/", strings.TrimPrefix(fields[2], m.root))
			}
		}
	}
	return groups
}

// group has the open files of one cgroup, in all hierarchies.
type group struct {
	cpuV1, memoryV1 bool

	cpuStat, cpuUsage, cpuQuota, cpuPeriod, pressure file
	memory, memoryStat, memoryLimit, memoryEvents    file
	swapLimit                                        file
}

// openCPU opens the CPU controller's files. dir returns the group's directory in a hierarchy, "" if it has none.
func (g *group) openCPU(all *files, h hierarchies, dir func(hierarchy string) string) {
	cpu := dir(h.of("cpu"))
	g.cpuStat, g.pressure = all.open(cpu, "cpu.stat"), all.open(dir(unified), "cpu.pressure")
	if g.cpuV1 = h.of("cpu") != unified; g.cpuV1 {
		g.cpuQuota, g.cpuPeriod = all.open(cpu, "cpu.cfs_quota_us"), all.open(cpu, "cpu.cfs_period_us")
		g.cpuUsage = all.open(dir(h.of("cpuacct")), "cpuacct.usage")
	} else {
		g.cpuQuota = all.open(cpu, "cpu.max")
	}
}

// openMemory opens the files about memory in the group's directory.
func (g *group) openMemory(all *files, h hierarchies, dir string) {
	current, limit, events := "memory.current", "memory.max", "memory.events"
	if g.memoryV1 = h.of("memory") != unified; g.memoryV1 {
		current, limit, events = "memory.usage_in_bytes", "memory.limit_in_bytes", "memory.oom_control"
	}
	g.memory, g.memoryStat = all.open(dir, current), all.open(dir, "memory.stat")
	g.memoryLimit, g.memoryEvents = all.open(dir, limit), all.open(dir, events)
}

// openSwap opens the limit of the group's swap, after openMemory.
func (g *group) openSwap(all *files, dir string) {
	name := "memory.swap.max"
	if g.memoryV1 {
		name = "memory.memsw.limit_in_bytes"
	}
	g.swapLimit = all.open(dir, name)
}

// cpuTimes are a group's counters. Times are in seconds.
type cpuTimes struct{ used, throttled, periods, throttledPeriods float64 }

func (g *group) cpuTimes(b *buffer) (t cpuTimes) {
	stat := b.read(g.cpuStat)
	t.periods, t.throttledPeriods = number(after(stat, "nr_periods ")), number(after(stat, "nr_throttled "))
	if g.cpuV1 {
		t.throttled = number(after(stat, "throttled_time ")) / 1e9
		t.used = number(b.read(g.cpuUsage)) / 1e9
	} else {
		t.used, t.throttled = number(after(stat, "usage_usec "))/1e6, number(after(stat, "throttled_usec "))/1e6
	}
	return t
}

// cpuLimit returns the group's limit in cores, 0 for none.
func (g *group) cpuLimit(b *buffer) float64 {
	text := b.read(g.cpuQuota)
	switch quota := number(text); {
	case quota < 0, bytes.HasPrefix(text, []byte("max")):
		return 0
	case g.cpuV1:
		return quota / number(b.read(g.cpuPeriod))
	default:
		_, period, _ := bytes.Cut(text, []byte(" "))
		return quota / number(period)
	}
}

// memoryUsed returns the group's memory without inactive file pages, and how much of that the kernel can drop too:
// active file pages and, where it tells, cached directory entries and inodes.
func (g *group) memoryUsed(b *buffer) (used, cache float64) {
	inactiveKey, activeKey := "inactive_file ", "active_file "
	if g.memoryV1 {
		inactiveKey, activeKey = "total_inactive_file ", "total_active_file " // with the groups below
	}
	stat := b.read(g.memoryStat)
	inactive, active := number(after(stat, inactiveKey)), number(after(stat, activeKey))
	if slab := number(after(stat, "slab_reclaimable ")); slab > 0 {
		active += slab
	}
	return max(0, number(b.read(g.memory))-inactive), active
}

// memoryMax returns the group's limit, 0 for none. cgroup v1 reports no limit as a huge number.
func (g *group) memoryMax(b *buffer) float64 {
	text := b.read(g.memoryLimit)
	if limit := number(text); !bytes.HasPrefix(text, []byte("max")) && !(limit >= 1<<62) {
		return limit
	}
	return 0
}

// swapMax returns how much the group may swap.
func (g *group) swapMax(b *buffer) float64 {
	limit := number(b.read(g.swapLimit))
	switch {
	case math.IsNaN(limit): // "max", or the kernel does not account for swap
		return math.Inf(1)
	case g.memoryV1: // its limit is for memory and swap together
		return limit - g.memoryMax(b)
	}
	return limit
}
