// Package scenario reads and plays scenario files: nodes, a stack, events and questions for a [simulate.World].
// docs/simulation.md describes the format.
package scenario

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/stack/inputfile"
	"github.com/miniswarm/miniswarm/internal/study/leaderwork"
	"github.com/miniswarm/miniswarm/internal/study/strategy"
	"github.com/miniswarm/miniswarm/scheduler"
)

// Scenario is the content of a scenario file.
type Scenario struct {
	Title       string `yaml:"title"`
	Description string `yaml:"description"`
	Strategy    string `yaml:"strategy"`
	Seed        uint64 `yaml:"seed"`
	SubnetSize  uint32 `yaml:"subnet_size"`
	// Until is when the scenario ends. If it is zero, the scenario ends when the world has settled.
	Until     time.Duration   `yaml:"until"`
	Timing    simulate.Timing `yaml:"timing"`
	Nodes     NodeList        `yaml:"nodes"`
	Stack     *Stack          `yaml:"stack"`
	Generate  *Generate       `yaml:"generate"`
	Load      Loads           `yaml:"load"`
	Events    []Event         `yaml:"events"`
	Questions []Question      `yaml:"questions"`

	// Script ranks the nodes in place of Strategy, unless it is nil.
	Script *strategy.Script `yaml:"-"`
	// From is the cluster with which the scenario begins, nil for an empty one.
	From *simulate.Frame `yaml:"-"`
}

// Load reads a scenario file. The Compose files that it names are relative to its directory.
func Load(path string) (*Scenario, error) {
	text, err := inputfile.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("cannot read the scenario: %w", err)
	}
	return parse(path, text, filepath.Dir(path))
}

// Parse reads a scenario whose stacks are all inline. name is for messages.
func Parse(name string, text []byte) (*Scenario, error) { return parse(name, text, "") }

func parse(name string, text []byte, dir string) (*Scenario, error) {
	s := &Scenario{}
	err := decode(text, s)
	if err == nil {
		err = s.prepare(dir)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return s, nil
}

// prepare checks what can be checked without a world, and loads the stacks.
func (s *Scenario) prepare(dir string) error {
	if s.Strategy != "" {
		opts, err := LoadStrategy(s.Strategy, dir)
		if err != nil {
			return err
		}
		s.Use(opts)
	}
	if _, err := s.options(); err != nil {
		return err
	}
	for i, group := range s.Nodes {
		if err := group.check(); err != nil {
			return fmt.Errorf(`entry %d of "nodes": %w`, i+1, err)
		}
	}
	if err := s.Stack.load(dir); err != nil {
		return err
	}
	if err := s.Load.Prepare(dir); err != nil {
		return err
	}
	for i := range s.Events {
		if err := s.Events[i].prepare(dir); err != nil {
			return fmt.Errorf("event %d: %w", i+1, err)
		}
	}
	for i, q := range s.Questions {
		if err := q.check(); err != nil {
			return fmt.Errorf("question %d: %w", i+1, err)
		}
	}
	return nil
}

func (s *Scenario) options() (opts simulate.Options, err error) {
	opts = simulate.Options{Seed: s.Seed, SubnetSize: s.SubnetSize, Timing: s.Timing}
	if s.SubnetSize != 0 && (s.SubnetSize < 10 || s.SubnetSize > 29) {
		return opts, fmt.Errorf("invalid subnet size %d: use a prefix length from 10 to 29", s.SubnetSize)
	}
	if s.SubnetSize == 0 && s.Generate != nil { // all generated services share one network
		opts.SubnetSize = 16
	}
	if s.Strategy != "" {
		opts.Strategy, err = scheduler.ParseStrategy(s.Strategy)
	}
	return opts, err
}

// World returns the scenario's world at its beginning: the nodes have joined, the stack and the events are scheduled.
func (s *Scenario) World() (*simulate.World, error) {
	opts, err := s.options()
	if err != nil {
		return nil, err
	}
	var w *simulate.World
	switch {
	case s.From != nil:
		w = simulate.FromFrame(*s.From, opts)
	case len(s.Nodes) == 0:
		return nil, errors.New(`the scenario has no nodes: add a line such as "nodes: 3"`)
	default:
		w = simulate.New(opts)
	}
	leaderwork.Add(w)
	if len(s.Nodes) > 0 {
		if _, err := w.Do(simulate.EventFunc(s.Nodes.join)); err != nil {
			return nil, err
		}
	}
	if s.Script != nil {
		w.SetScorer(s.Script)
	}
	if s.Stack != nil {
		w.Schedule(w.Now(), Event{Deploy: s.Stack})
	}
	if s.Generate != nil {
		e, err := s.Generate.event(s.Seed)
		if err != nil {
			return nil, err
		}
		w.Schedule(w.Now(), e)
	}
	s.scheduleLoad(w)
	for _, e := range s.Events {
		w.Schedule(w.Now().Add(e.At), e)
	}
	return w, nil
}

// Sandbox returns a world without services, whose nodes are in the zones a, b and c in turn.
func Sandbox(nodes int) (*simulate.World, error) {
	s := Scenario{Nodes: NodeList{{Count: &nodes, Labels: map[string]Names{"zone": {"a", "b", "c"}}}}, SubnetSize: 16}
	return s.World()
}
