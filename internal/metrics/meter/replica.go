package meter

import (
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

// replica measures one container.
type replica struct {
	files   files
	group   group
	threads file
	tcp     connections
	waiting unanswered

	watch                                               stopwatch
	used, throttled, periods, throttledPeriods, stalled counter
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
	memory, cache := r.group.memoryUsed(b)
	use := usage.Replica{
		CPU:           usage.Known(r.used.growth(cpu.used) / seconds),
		CPULimit:      usage.Known(r.group.cpuLimit(b)),
		Throttled:     share(r.throttledPeriods.growth(cpu.throttledPeriods), r.periods.growth(cpu.periods)),
		ThrottledTime: usage.Known(r.throttled.growth(cpu.throttled) / seconds),
		Waiting:       share(r.stalled.growth(stalled(b.read(r.group.pressure))), seconds),
		Memory:        usage.Known(memory),
		Cache:         usage.Known(cache),
		MemoryLimit:   usage.Known(r.group.memoryMax(b)),
		Kills:         usage.Known(number(after(b.read(r.group.memoryEvents), "oom_kill "))),
		Threads:       usage.Known(number(b.read(r.threads))),
	}
	accepted, open := r.tcp.sample(b, now, replicas)
	unanswered, pending := r.waiting.sample(r.tcp.process, open, now, replicas)
	if open <= maxQueried && !r.waiting.listens {
		open = 0 // they are its own, which the next scan will find
	}
	use.NewConnections, use.OpenConnections = usage.Known(accepted/seconds), usage.Known(open)
	use.Unanswered, use.Pending = usage.Known(unanswered), usage.Known(pending)
	return use
}

func (r *replica) close() {
	r.files.close()
	r.waiting.close()
}
