// Package recording writes and reads frames: what a leader saw and decided. GET /miniswarm/record streams them, and
// "miniswarm record" stores them in the same format.
//
// A recording has one JSON object in each line. A frame begins with a line "Frame", which says how many changes follow.
// Each change has a whole object, or names a removed one. A full frame lists all objects. What the tasks of one spec
// version have in common is written once, as a template.
//
// People pass recordings on, so the writer leaves out keys and tokens and masks values that may be private.
package recording

import (
	"encoding/json"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/load/autoscale"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/orchestrator"
	"github.com/miniswarm/miniswarm/scheduler"
)

const (
	// HeaderKey is the request header with the key for masked values. Without it the leader draws a key.
	HeaderKey = "Miniswarm-Mask-Key"
	// HeaderKeepAlive asks the leader for an empty line before the first frame, and then at least one line a second.
	// Leaders before 0.11 ignore it.
	HeaderKeepAlive = "Miniswarm-Keep-Alive"

	formatVersion = 1
	// maxTemplates bounds the memory of both sides. The numbers of templates are then used again.
	maxTemplates = 1 << 14
	// maxLine is enough for the decisions about a million tasks.
	maxLine = 256 << 20
)

// frameLine begins a frame. Its Frame is the format's version.
type frameLine struct {
	Frame       int
	Time        time.Time
	Index       uint64
	Changes     int
	Full        bool                    `json:",omitempty"`
	Replayable  bool                    `json:",omitempty"`
	Managers    []simulate.Manager      `json:",omitempty"`
	Notes       []string                `json:",omitempty"`
	Silent      map[string]bool         `json:",omitempty"`
	Failures    []scheduler.Failures    `json:",omitempty"`
	Pass        *simulate.Pass          `json:",omitempty"`
	Decisions   []orchestrator.Decision `json:",omitempty"`
	Autoscaling []autoscale.Step        `json:",omitempty"`
	// Memory has the measurements that hold from this frame's decisions on. It is left out while they stay the same.
	Memory *cluster.Memory `json:",omitempty"`
}

// changeLine has either Object or Removed.
type changeLine struct {
	Kind    string
	Index   uint64          `json:",omitempty"`
	Removed string          `json:",omitempty"`
	Object  json.RawMessage `json:",omitempty"`
	// Template is the number of a task's template. NewTemplate defines that number from now on.
	Template    int       `json:",omitempty"`
	NewTemplate *template `json:",omitempty"`
}

// template has the fields that tasks share.
type template struct {
	Spec               swarm.TaskSpec
	ServiceAnnotations swarm.Annotations
	Endpoint           *swarm.Endpoint
	RegistryAuth       string
}

func (p *template) fill(t *cluster.Task) {
	t.Spec, t.ServiceAnnotations, t.Endpoint, t.RegistryAuth = p.Spec, p.ServiceAnnotations, p.Endpoint, p.RegistryAuth
}
