package metrics

import (
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/job/jobs"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// serviceSeries are the Prometheus metrics of each service and job, which the leader computes on each scrape. Their
// cardinality grows with the number of services, but not with that of their replicas.
var serviceSeries = []series{
	{
		group: "Services",
		name:  "miniswarm_service_replicas",
		help: "Replicas of a service, excluding jobs: wanted, or running on a node that is up. " +
			"Those that have done their work, like a migration, are not wanted.",
		labels: []string{"service", "state"},
		read: eachService(false, func(l *Leader, s *cluster.Service, emit emit) {
			wanted, running := countReplicas(l.Snapshot, s)
			emit(float64(wanted), s.Spec.Name, "wanted")
			emit(float64(running), s.Spec.Name, "running")
		}),
	},
	{
		group:   "Services",
		name:    "miniswarm_service_restarts_total",
		help:    "Replicas that have crashed, quit, become unhealthy or could not start while this manager was the leader.",
		counter: true,
		labels:  []string{"service"},
		read: eachService(false, func(l *Leader, s *cluster.Service, emit emit) {
			emit(float64(l.Restarts[s.ID]), s.Spec.Name)
		}),
	},
	useSeries("miniswarm_service_cpu_cores", "CPU time that the replicas use together.",
		func(s *usage.ServiceStats) usage.Value { return s.CPU }),
	useSeries("miniswarm_service_cpu_throttled_ratio", "Fraction of time that replicas are CPU-throttled.",
		func(s *usage.ServiceStats) usage.Value { return s.Throttled }),
	useSeries("miniswarm_service_memory_bytes", "Memory that the replicas use together, without inactive file pages.",
		func(s *usage.ServiceStats) usage.Value { return s.Memory }),
	useSeries("miniswarm_service_open_connections", "Open connections through published ports and virtual IPs.",
		func(s *usage.ServiceStats) usage.Value { return s.OpenConnections }),
	useSeries("miniswarm_service_requests_per_second", "Requests to the service's domains, through all nodes.",
		func(s *usage.ServiceStats) usage.Value { return s.Requests }),
	useSeries("miniswarm_service_request_errors_per_second", "Domain requests with a 5xx status or no response.",
		func(s *usage.ServiceStats) usage.Value { return s.Errors }),
	useSeries("miniswarm_service_request_mean_seconds", "Mean time to first byte of domain requests.",
		func(s *usage.ServiceStats) usage.Value { return s.RequestMillis.Per(usage.Known(1000)) }),
	useSeries("miniswarm_service_request_longest_seconds", "Longest time to first byte in the last five seconds.",
		func(s *usage.ServiceStats) usage.Value { return s.LongestMillis.Per(usage.Known(1000)) }),
	useSeries("miniswarm_service_open_requests", "Domain requests in flight.",
		func(s *usage.ServiceStats) usage.Value { return s.OpenRequests }),
	{
		group:  "Services",
		name:   "miniswarm_job_last_run",
		help:   "1 for the state of a job's latest run: running, succeeded or failed. Absent before the first run.",
		labels: []string{"service", "state"},
		read: eachService(true, func(l *Leader, s *cluster.Service, emit emit) {
			if now := runState(l.Snapshot, s); now != "" {
				for _, state := range []string{"running", "succeeded", "failed"} {
					emit(indicator(now == state), s.Spec.Name, state)
				}
			}
		}),
	},
	{
		group:  "Services",
		name:   "miniswarm_job_last_run_timestamp_seconds",
		help:   "When a job's latest run began, as Unix time. Absent before the first run.",
		labels: []string{"service"},
		read: eachService(true, func(_ *Leader, s *cluster.Service, emit emit) {
			if hasRun(s) {
				emit(unixTime(s.JobStatus.LastExecution), s.Spec.Name)
			}
		}),
	},
}

// eachService returns a reader that calls read for every job or, if job is false, for every service that is no job.
func eachService(job bool, read func(*Leader, *cluster.Service, emit)) func(*View, emit) {
	return leader(func(l *Leader, emit emit) {
		for s := range l.Snapshot.Services() {
			if jobs.Is(s.Spec.Mode) == job {
				read(l, s, emit)
			}
		}
	})
}

func useSeries(name, help string, value func(*usage.ServiceStats) usage.Value) series {
	return series{
		group: "Services", name: name, help: help + " Absent if unknown.", labels: []string{"service"},
		read: leader(func(l *Leader, emit emit) {
			for i := range l.Use.Services {
				if x, known := value(&l.Use.Services[i]).Get(); known {
					emit(x, l.Use.Services[i].Name)
				}
			}
		}),
	}
}

func countReplicas(snap *cluster.Snapshot, s *cluster.Service) (wanted, running int) {
	slots := map[string]bool{} // whether each runs; a slot has two tasks while one replaces the other
	for t := range snap.TasksOfService(s.ID) {
		if t.Wanted() && !snap.Node(t.NodeID).Failed() {
			if t.Running() && !slots[t.SlotName()] {
				running++
			}
			slots[t.SlotName()] = slots[t.SlotName()] || t.Running()
		}
	}
	ended := orchestrator.EndedReplicas(snap, s)
	if m := s.Spec.Mode.Replicated; m != nil && m.Replicas != nil {
		return max(0, int(*m.Replicas)-len(ended.Done)), running
	}
	return len(slots) + len(ended.GivenUp), running
}

func hasRun(s *cluster.Service) bool {
	return s.JobStatus != nil && !s.JobStatus.LastExecution.IsZero()
}

// runState returns the state of a job's latest run, "" if there was none.
func runState(snap *cluster.Snapshot, s *cluster.Service) string {
	going, _ := orchestrator.RunState(snap, s)
	slots := jobs.Slots(snap, s)
	switch {
	case !hasRun(s):
		return ""
	case slices.ContainsFunc(slots, (*jobs.Slot).Failed):
		return "failed"
	case going:
		return "running"
	case slices.ContainsFunc(slots, func(s *jobs.Slot) bool { return !s.Completed }):
		return "failed" // a node of a global job is down
	}
	return "succeeded"
}
