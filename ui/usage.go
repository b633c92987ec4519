package ui

import (
	"bufio"
	"context"
	"maps"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
)

const (
	usageTimeout  = 3 * time.Second
	usageRequests = 8
	// sampleLifetime limits the time over which the use of processors is averaged.
	sampleLifetime = time.Minute
)

// usage is what a machine uses, in nano CPUs and bytes. -1 stands for unknown.
type usage struct {
	CPU    int64 `json:"cpu"`
	Memory int64 `json:"memory"`
}

// sample has the values of a node's metrics. Nodes of older versions lack them; the values are -1 then.
type sample struct {
	time               time.Time
	cpuSeconds, memory float64
}

// usageMeter asks nodes what they use. The leader does not know that, so it is not in frames.
type usageMeter struct {
	mu   sync.Mutex
	last map[string]sample
}

// measure returns the usage of the nodes that answer in time, by id.
func (u *usageMeter) measure(ctx context.Context, live *Live, snap *cluster.Snapshot, nodes []string) map[string]usage {
	ctx, cancel := context.WithTimeout(ctx, usageTimeout)
	defer cancel()
	nodes, _ = limited(nodes, maxNodes)
	samples := make([]sample, len(nodes))
	var requests errgroup.Group
	requests.SetLimit(usageRequests)
	for i, id := range nodes {
		if snap.Node(id) != nil {
			requests.Go(func() (err error) {
				samples[i], err = readSample(ctx, live, id)
				return err
			})
		}
	}
	_ = requests.Wait() // the map shows no usage for a node that does not answer

	u.mu.Lock()
	defer u.mu.Unlock()
	if u.last == nil {
		u.last = map[string]sample{}
	}
	maps.DeleteFunc(u.last, func(_ string, s sample) bool { return time.Since(s.time) > sampleLifetime })
	out := map[string]usage{}
	for i, now := range samples {
		if now.time.IsZero() {
			continue
		}
		used := usage{CPU: -1, Memory: int64(now.memory)}
		before, ok := u.last[nodes[i]]
		if ok && before.cpuSeconds >= 0 && now.cpuSeconds >= before.cpuSeconds && now.time.After(before.time) {
			used.CPU = int64(1e9 * (now.cpuSeconds - before.cpuSeconds) / now.time.Sub(before.time).Seconds())
		}
		out[nodes[i]], u.last[nodes[i]] = used, now
	}
	return out
}

func readSample(ctx context.Context, live *Live, nodeID string) (sample, error) {
	body, err := live.Open(ctx, api.NodePage.Path(nodeID, "metrics"), nil)
	if err != nil {
		return sample{}, err
	}
	defer body.Close()
	s := sample{time.Now(), -1, -1}
	wanted := map[string]*float64{
		"miniswarm_machine_cpu_seconds_total": &s.cpuSeconds,
		"miniswarm_machine_memory_used_bytes": &s.memory,
	}
	lines := bufio.NewScanner(body)
	for lines.Scan() {
		name, text, _ := strings.Cut(lines.Text(), " ")
		if value, err := strconv.ParseFloat(text, 64); wanted[name] != nil && err == nil && value >= 0 {
			*wanted[name] = value
		}
	}
	return s, lines.Err()
}
