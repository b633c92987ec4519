package meter

import (
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

// idleRefresh is how often the memory, threads and limits of a replica are read while it uses no CPU time. They
// change little then: through the kernel's reclaim, socket buffers, or 'docker update'.
const idleRefresh = 10 * time.Second

// replica measures one container.
type replica struct {
	files   files
	group   group
	threads file
	tcp     connections
	waiting unanswered

	watch                                               stopwatch
	used, throttled, periods, throttledPeriods, stalled counter

	levels   usage.Replica // see readLevels
	levelsAt time.Time
}

// openReplica returns nil if the daemon does not see the container's process, or if the process has exited.
func openReplica(proc string, h hierarchies, c Container) *replica {
	process := path.Join(proc, strconv.Itoa(c.PID))
	groups := h.groupsOf(process)
	dir := func(hierarchy string) string {
		// The group is ID with the driver cgroupfs, and docker-ID.scope with systemd. The process may be in a group
		// below it.
		above, rest, found := strings.Cut(groups[hierarchy], c.ID)
		if !found {
			return ""
		}
		suffix, _, _ := strings.Cut(rest, "/")
		return h[hierarchy].dir + above + c.ID + suffix
	}
	r := &replica{}
	r.group.openCPU(&r.files, h, dir)
	r.group.openMemory(&r.files, h, dir(h.of("memory")))
	if len(r.files) == 0 {
		return nil
	}
	r.threads = r.files.open(dir(h.of("pids")), "pids.current")
	r.tcp.open(&r.files, proc, process)
	return r
}

// sample returns what the replica has used. replicas is the number of replicas on the node.
func (r *replica) sample(b *buffer, now time.Time, replicas int) usage.Replica {
	seconds, cpu := r.watch.lap(now), r.group.cpuTimes(b)
	used := r.used.growth(cpu.used)
	if isIdle := used == 0; !isIdle || now.Sub(r.levelsAt) >= idleRefresh {
		r.levels, r.levelsAt = r.readLevels(b), now
	}
	use := r.levels
	use.CPU = usage.Known(used / seconds)
	use.Throttled = share(r.throttledPeriods.growth(cpu.throttledPeriods), r.periods.growth(cpu.periods))
	use.ThrottledTime = usage.Known(r.throttled.growth(cpu.throttled) / seconds)
	use.Waiting = share(r.stalled.growth(stalled(b.read(r.group.pressure))), seconds)
	accepted, open := r.tcp.sample(b, now, replicas)
	unanswered, pending := r.waiting.sample(r.tcp.process, open, now, replicas)
	if open <= maxQueried && !r.waiting.listens {
		open = 0 // they are its own, which the next scan will find
	}
	use.NewConnections, use.OpenConnections = usage.Known(accepted/seconds), usage.Known(open)
	use.Unanswered, use.Pending = usage.Known(unanswered), usage.Known(pending)
	return use
}

// readLevels returns the metrics that are not rates, and do not depend on clients.
func (r *replica) readLevels(b *buffer) usage.Replica {
	memory, cache := r.group.memoryUsed(b)
	return usage.Replica{
		CPULimit:    usage.Known(r.group.cpuLimit(b)),
		Memory:      usage.Known(memory),
		Cache:       usage.Known(cache),
		MemoryLimit: usage.Known(r.group.memoryMax(b)),
		Kills:       usage.Known(number(after(b.read(r.group.memoryEvents), "oom_kill "))),
		Threads:     usage.Known(number(b.read(r.threads))),
	}
}

func (r *replica) close() {
	r.files.close()
	r.waiting.close()
}
