package ui

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

// This file serves the web UI's current resource usage, and the bottleneck diagnosis (Verdict) of each service. Live is
// the connection to a real cluster.

// responseTimeout limits the wait for the leader's responses about the present.
const responseTimeout = 5 * time.Second

// load is what the cluster uses now. A real leader keeps that in its memory only, so it is not part of the timeline's
// steps and is fetched separately.
type load struct {
	// Nodes and Services are by id. Total is of all nodes whose use is known, and Sampled is their number.
	Nodes    map[string]use         `json:"nodes"`
	Services map[string]serviceLoad `json:"services"`
	Total    use                    `json:"total"`
	Sampled  int                    `json:"sampled"`
	// Problems is the leader's whole list if Listed is set. Otherwise it has only resource shortages.
	Problems     []problem `json:"problems,omitempty"`
	MoreProblems int       `json:"moreProblems,omitempty"`
	Listed       bool      `json:"listed,omitempty"`
	// Only a real cluster has Certificates, by the id of their service.
	Certificates map[string][]certificateView `json:"certificates,omitempty"`
	// Only a simulation has Traffic and Tasks, by id.
	Traffic map[string]traffic     `json:"traffic,omitempty"`
	Tasks   map[string]taskTraffic `json:"tasks,omitempty"`
}

// use is in nano CPUs and bytes, like reservations. What is unknown is null.
type use struct {
	CPU    usage.Value `json:"cpu"`
	Memory usage.Value `json:"memory"`
}

type serviceLoad struct {
	use
	Running   int    `json:"running"`
	Sampled   int    `json:"sampled"`
	Verdict   string `json:"verdict"`
	Text      string `json:"text"`
	Advice    string `json:"advice"`
	Autoscale string `json:"autoscale"`
}

func useOf(cores, memory usage.Value) use { return use{usage.Known(1e9 * cores.Or(-1)), memory} }

// load returns the present use of all services, and of some nodes.
func (l *Live) load(ctx context.Context, nodes []string) (load, error) {
	stats, err := read[usage.Stats](ctx, l, api.Stats.Path())
	if err != nil {
		return load{}, fmt.Errorf("metrics are unavailable: %w", err)
	}
	return loadOf(stats, nodes), nil
}

func loadOf(stats usage.Stats, nodes []string) load {
	out := load{Nodes: map[string]use{}, Services: map[string]serviceLoad{}}
	nodes, _ = limited(nodes, maxNodes+1) // those of the map, and the selected one
	for _, n := range stats.Nodes {
		u := useOf(n.Busy, n.Memory)
		if slices.Contains(nodes, n.ID) {
			out.Nodes[n.ID] = u
		}
		if u.CPU.Known() && u.Memory.Known() {
			out.Sampled++
			out.Total.CPU = usage.Known(out.Total.CPU.Or(0) + u.CPU.Or(0))
			out.Total.Memory = usage.Known(out.Total.Memory.Or(0) + u.Memory.Or(0))
		}
	}
	for _, p := range stats.Problems {
		out.Problems = append(out.Problems, problem{Text: p.Text, Advice: p.Advice})
	}
	for _, s := range stats.Services {
		v := s.Verdict
		out.Services[s.ID] = serviceLoad{
			useOf(s.CPU, s.Memory), s.Running, s.Sampled, v.String(), v.Text, v.Advice, s.Autoscale,
		}
	}
	return out
}

// read returns the leader's response to a request.
func read[A any](ctx context.Context, l *Live, path string) (response A, err error) {
	ctx, cancel := context.WithTimeout(ctx, responseTimeout)
	defer cancel()
	body, err := l.Open(ctx, path, http.Header{})
	if err != nil {
		return response, err
	}
	defer body.Close()
	return response, json.NewDecoder(body).Decode(&response)
}
