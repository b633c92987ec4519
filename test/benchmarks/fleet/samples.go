package main

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster/protocol"
	"github.com/miniswarm/miniswarm/internal/base/retry"
	used "github.com/miniswarm/miniswarm/internal/metrics/usage"
)

// sendSamples reports the use of the node and its running tasks as often as the leader asks.
func (s *session) sendSamples(ctx context.Context) {
	for retry.Sleep(ctx, time.Duration(s.usagePeriod.Load())) && !s.off.Load() {
		some := func(most float64) used.Value { return used.Known(most * rand.Float64()) }
		report := used.Report{Node: used.Node{
			CPUs: used.Known(2), Busy: some(2), Memory: some(1 << 30), MemoryTotal: used.Known(4 << 30),
		}}
		s.mu.Lock()
		for id, t := range s.tasks {
			if t.status.State == swarm.TaskStateRunning {
				use := used.Replica{CPU: some(1), Memory: some(1 << 28), OpenConnections: some(100)}
				report.Tasks = append(report.Tasks, used.TaskSample{ID: id, Use: use})
			}
		}
		s.mu.Unlock()
		s.send(protocol.FromAgent{Usage: &protocol.Usage{Samples: report.Encode()}})
	}
}
