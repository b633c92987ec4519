// Package walkthrough has the lessons that follow one command or request through a cluster, step by step.
//
// The decisions are those of production code: the planner, which a [simulate.World] runs, the agent's taskstep.Next,
// and the routing mesh's plan.Build. This package models only what carries them from one to the next: the Raft log
// (raftlog.go), and the leader's routing table and the kernel (mesh.go). Package ui shows the steps.
package walkthrough

import (
	"fmt"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/study/scenario"
)

// Lesson is a walkthrough that has not run yet.
type Lesson struct {
	ID, Title, Summary string
	// Exercise is what the reader can try afterward, in a sandbox that continues the last step.
	Exercise string
	Run      func() ([]Step, error)
}

// All has the lessons in the order in which to read them.
var All = []Lesson{scaleLesson, requestLesson}

// Step is one page of a lesson. In its texts, code stands between backticks.
type Step struct {
	// Frame is the cluster that the map shows.
	Frame simulate.Frame `json:"-"`
	// Stage names the part of the lesson. Consecutive steps share it.
	Stage string `json:"stage"`
	Title string `json:"title"`
	Text  string `json:"text"`
	// Swarm says what Docker Swarm does, if that differs.
	Swarm string `json:"swarm,omitempty"`
	// Source is the file that does this in a real cluster.
	Source string `json:"source"`
	// Notes has what to show on the nodes, by hostname.
	Notes map[string]Note `json:"notes,omitempty"`
	// Entries are the addresses to which the reader can send requests. Entry names the one that gets the first.
	Entries []Entry `json:"entries,omitempty"`
	Entry   string  `json:"entry,omitempty"`
}

// Note is a list on a node, such as its Raft log.
type Note struct {
	Title string `json:"title"`
	Items []Item `json:"items,omitempty"`
}

// Item is an element of a note.
type Item struct {
	Text string `json:"text"`
	// Pending marks what has not taken effect yet.
	Pending bool `json:"pending,omitempty"`
}

// settleTime is longer than anything that a lesson's cluster needs to react.
const settleTime = time.Minute

// script collects the steps of a lesson. After an error, its methods change the world no more.
type script struct {
	world *simulate.World
	steps []Step
	stage string
	err   error
}

// newScript starts the cluster of a scenario file, and waits until its services run.
func newScript(file string) (*script, error) {
	parsed, err := scenario.Parse("the lesson's cluster", []byte(file))
	if err != nil {
		return nil, err
	}
	world, err := parsed.World()
	if err != nil {
		return nil, err
	}
	s := &script{world: world}
	s.wait(settleTime)
	return s, s.err
}

func (s *script) do(e scenario.Event) {
	if s.err == nil {
		_, s.err = s.world.Do(e)
	}
}

func (s *script) wait(d time.Duration) {
	for f := range s.world.Until(s.world.Now().Add(d)) {
		if f.Err != nil && s.err == nil {
			s.err = f.Err
		}
	}
}

// until runs the world up to the first frame that meets a condition, and returns that frame.
func (s *script) until(what string, isMet func(simulate.Frame) bool) simulate.Frame {
	for s.err == nil {
		f, ok := s.world.Step()
		if !ok {
			s.err = fmt.Errorf("the simulation has ended before %s", what)
		} else if isMet(f) {
			return f
		}
	}
	return s.world.Frame()
}

// add appends a step that shows a frame.
func (s *script) add(f simulate.Frame, step Step) {
	f.Notes, f.Changes = []string{step.Title}, nil
	step.Frame, step.Stage = f, s.stage
	s.steps = append(s.steps, step)
}

// withTasks returns a frame in which some tasks are replaced. It shows a moment that the simulator skips.
func withTasks(f simulate.Frame, tasks []*cluster.Task) simulate.Frame {
	replaced := make(map[string]*cluster.Task)
	for _, t := range tasks {
		replaced[t.ID] = t
	}
	state, modified := cluster.NewState(), make(map[cluster.Kind]uint64)
	for _, kind := range cluster.Kinds() {
		modified[kind] = f.Snapshot.Modified(kind)
		for object := range f.Snapshot.Objects(kind) {
			if t, isTask := object.(*cluster.Task); isTask && replaced[t.ID] != nil {
				object = replaced[t.ID]
			}
			state.Restore(object)
		}
	}
	state.RestoreIndex(f.Snapshot.Index(), modified)
	f.Snapshot = state.Snapshot()
	return f
}
