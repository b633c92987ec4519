// Package meter collects the CPU, memory, disk and connection metrics of a node and its containers. It reads the
// kernel's counters from cgroups (v1 or v2) and /proc, and never calls Docker Engine. Files stay open between samples,
// because opening them costs more than reading. A metric that the kernel does not provide is unknown.
package meter

import (
	"cmp"
	"math"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

// Container is the running container of a task.
type Container struct {
	TaskID, ID string
	// PID is its first process.
	PID int
}

// Meter measures one node. Only one goroutine may call Sample and Release.
type Meter struct {
	proc, stateDir string
	cgroups        hierarchies
	now            func() time.Time
	// Survey sets these.
	engineDirs   atomic.Pointer[[]string]
	limitCgroups atomic.Pointer[nodeCgroups]

	machine  *machine // nil before the first sample
	replicas map[Container]*replica
	buffer   buffer
}

// New returns a meter for the daemon with that state directory. proc is where procfs is mounted, "" for /proc.
func New(proc, stateDir string) *Meter {
	proc = cmp.Or(proc, "/proc")
	m := &Meter{
		proc: proc, stateDir: stateDir, cgroups: findHierarchies(proc), now: time.Now,
		replicas: map[Container]*replica{},
	}
	m.engineDirs.Store(new([]string))
	m.limitCgroups.Store(&nodeCgroups{})
	return m
}

// Survey records the configuration that rarely changes: the directories in which the engine keeps its data, and the
// cgroups that limit the whole node. It returns their limits in cores and bytes, 0 for none. Any goroutine may call it.
func (m *Meter) Survey(engineDirs []string) (cpuLimit, memoryLimit float64) {
	var e nodeCgroups
	// A daemon that does not see the engine's data is in a container of its own, whose limits are not the node's.
	if slices.ContainsFunc(engineDirs, func(dir string) bool { _, err := os.Stat(dir); return err == nil }) {
		e, cpuLimit, memoryLimit = findNodeCgroups(m.proc, m.cgroups)
	}
	m.engineDirs.Store(&engineDirs)
	m.limitCgroups.Store(&e)
	return cpuLimit, memoryLimit
}

// Sample returns what has been used since the last call. Rates are unknown in the first sample of a container.
func (m *Meter) Sample(containers []Container) usage.Report {
	var report usage.Report
	next, replicaCPU := make(map[Container]*replica, len(containers)), 0.0
	for _, c := range containers {
		r := m.replicas[c]
		if r == nil {
			if r = openReplica(m.proc, m.cgroups, c); r == nil {
				replicaCPU = math.NaN()
				continue
			}
		}
		next[c] = r
		use := r.sample(&m.buffer, m.now(), len(containers))
		replicaCPU += use.CPU.Or(0)
		report.Tasks = append(report.Tasks, usage.TaskSample{ID: c.TaskID, Use: use})
	}
	for c, r := range m.replicas {
		if next[c] == nil {
			r.close()
		}
	}
	m.replicas = next
	report.Node = m.sampleMachine()
	if report.Node.Busy.Known() {
		report.Node.ReplicaCPU = usage.Known(replicaCPU)
	}
	return report
}

// Release closes all files. They keep the network namespaces of exited containers alive, so call it when no sample
// follows soon. The next sample is a first one.
func (m *Meter) Release() {
	for _, r := range m.replicas {
		r.close()
	}
	clear(m.replicas)
	if m.machine != nil {
		m.machine.files.close()
		m.machine = nil
	}
}
