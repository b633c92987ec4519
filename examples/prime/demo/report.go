package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"github.com/miniswarm/miniswarm/examples/prime/load/loadgen"
)

// report is out/demo-report.json. All durations are seconds.
type report struct {
	Began  time.Time `json:"began"`
	Passed bool      `json:"as_told"`
	Failed string    `json:"failed,omitempty"` // the unexpected result
	CPUs   int       `json:"cpus"`
	// Capacity is what one replica serves in a second. Users is the load that was chosen from it, or with -users.
	Capacity float64 `json:"capacity"`
	Users    int     `json:"users"`
	// Placements are the numbers of running replicas on each host, after every change.
	Placements []placement `json:"placements"`
	// KeptIDs are the containers that the update from 4 to 12 replicas did not restart.
	KeptIDs  []string        `json:"kept_ids"`
	Phases   []phase         `json:"phases"`
	Seconds  timings         `json:"seconds"`
	Balancer *balancerResult `json:"lb,omitempty"`
	// Autoscaling has the replicas after the first growth, and the times from the users' coming and going. They
	// are zero if the service did not grow or shrink.
	Autoscaling struct {
		Replicas int     `json:"replicas"`
		Grow     float64 `json:"grow"`
		Shrink   float64 `json:"shrink"`
	} `json:"autoscaling"`
}

type placement struct {
	After string         `json:"after"`
	Hosts map[string]int `json:"hosts"`
}

// phase is a load. Requests per second count only the successful ones.
type phase struct {
	Name              string           `json:"name"`
	Seconds           float64          `json:"seconds"`
	Answered          int64            `json:"answered"`
	RequestsPerSecond float64          `json:"requests_per_second"`
	Failures          int64            `json:"failures"`
	FailureClasses    map[string]int64 `json:"failure_classes,omitempty"`
	P50               float64          `json:"p50_ms"`
	P95               float64          `json:"p95_ms"`
	Replicas          int              `json:"replicas"` // that responded
	Bottleneck        bottleneck       `json:"verdict,omitzero"`
}

type timings struct {
	LabUp      float64 `json:"lab_up"`
	Converge4  float64 `json:"converge_4"`  // from the start of stack deploy until all 4 replicas run
	Converge12 float64 `json:"converge_12"` // from the second stack deploy until all 12 replicas run
	Replace    float64 `json:"replace"`     // from the power failure until all replicas run on other nodes
	Recover    float64 `json:"recover"`     // from the power failure to the last failed connection through another node
	Total      float64 `json:"total"`
}

// balancerResult has the requests through "miniswarm lb" while a node failed.
type balancerResult struct {
	Requests int64   `json:"requests"`
	Failures int64   `json:"failures"`
	MaxMS    float64 `json:"max_ms"`
}

func newReport() *report {
	return &report{Began: time.Now(), CPUs: runtime.NumCPU(), Placements: []placement{}, KeptIDs: []string{},
		Phases: []phase{}}
}

func (r *report) phase(name string, p loadgen.Phase) phase {
	out := phase{Name: name, Seconds: round(p.Seconds), Answered: p.Answered,
		RequestsPerSecond: round(p.AnsweredPerSecond), Failures: p.Failures,
		P50: p.Latency.P50, P95: p.Latency.P95, Replicas: len(p.Replicas), FailureClasses: map[string]int64{}}
	for class, n := range p.Classes {
		out.FailureClasses[string(class)] = n
	}
	r.Phases = append(r.Phases, out)
	return out
}

// finish writes the report.
func (r *report) finish(path string, failed error) error {
	r.Seconds.Total = since(r.Began)
	r.Passed = failed == nil
	if failed != nil {
		r.Failed = failed.Error()
	}
	text, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return fmt.Errorf("cannot encode the report: %w; this is a bug in the demo, please report it", err)
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return fmt.Errorf("cannot write the report: %w", err)
	}
	if err := os.WriteFile(path, append(text, '\n'), 0o644); err != nil {
		return fmt.Errorf("cannot write the report: %w", err)
	}
	return nil
}
