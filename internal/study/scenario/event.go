package scenario

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/dryrun"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
	"github.com/miniswarm/miniswarm/orchestrator"
	"github.com/miniswarm/miniswarm/scheduler"
)

// Event is an entry of a scenario file's events: actions that are applied to the simulated cluster (the world) at one
// time. If several fields are set, they are applied in the order in which they stand here. Nodes are named as for
// [simulate.FindNodes].
type Event struct {
	At time.Duration `yaml:"at"`

	Strategy  string `yaml:"strategy"`
	Rebalance string `yaml:"rebalance"`
	Join      *Nodes `yaml:"join"`
	Tasks     *Tasks `yaml:"tasks"`

	Deploy   *Stack            `yaml:"deploy"`
	Scale    map[string]uint64 `yaml:"scale"`
	Update   *Update           `yaml:"update"`
	Rollback Names             `yaml:"rollback"`
	Remove   Names             `yaml:"remove"`

	Recover    Names  `yaml:"recover"`
	Label      *Label `yaml:"label"`
	Activate   Names  `yaml:"activate"`
	Pause      Names  `yaml:"pause"`
	Drain      Names  `yaml:"drain"`
	Promote    Names  `yaml:"promote"`
	Demote     Names  `yaml:"demote"`
	RemoveNode Names  `yaml:"remove_node"`
	Disconnect Names  `yaml:"disconnect"`
	Fail       Names  `yaml:"fail"`

	Copy *Copy `yaml:"copy"`
	Move *Move `yaml:"move"`

	Load Loads `yaml:"load"`
}

// Label changes the labels of nodes.
type Label struct {
	Nodes  Names             `yaml:"nodes"`
	Add    map[string]string `yaml:"add"`
	Remove Names             `yaml:"remove"`
}

// Update gives a service another image. Without an image it replaces all tasks, as "service update --force" does.
type Update struct {
	Service string `yaml:"service"`
	Image   string `yaml:"image"`
}

// Tasks is a [simulate.Behavior].
type Tasks struct {
	Service string        `yaml:"service"`
	Image   string        `yaml:"image"`
	Nodes   Names         `yaml:"nodes"`
	Do      string        `yaml:"do"`
	After   time.Duration `yaml:"after"`
}

// Empty reports whether the event does nothing.
func (e Event) Empty() bool { return reflect.DeepEqual(e, Event{At: e.At}) }

func (e *Event) prepare(dir string) error {
	switch {
	case e.Empty():
		return errors.New(`no action: add one such as "fail: node2"`)
	case e.Label != nil && len(e.Label.Nodes) == 0:
		return errors.New(`the action "label" names no node: add a key such as "nodes: node2" below "label:"`)
	}
	return cmp.Or(e.Deploy.load(dir), e.Load.Prepare(dir))
}

// Apply implements [simulate.Event].
func (e Event) Apply(w *simulate.World) error {
	for _, step := range []func(*simulate.World) error{
		e.setStrategy, e.setRebalance, e.join, e.Tasks.apply, e.Deploy.deploy, e.changeServices, e.changeNodes,
		e.Copy.apply, e.Move.apply, e.Load.Apply, checkSize,
	} {
		if err := step(w); err != nil {
			return err
		}
	}
	return nil
}

func (e Event) setStrategy(w *simulate.World) error {
	s, err := scheduler.ParseStrategy(e.Strategy)
	if err != nil || e.Strategy == "" {
		return err
	}
	return w.SetStrategy(s)
}

func (e Event) join(w *simulate.World) error {
	if e.Join == nil {
		return nil
	}
	return NodeList{*e.Join}.join(w)
}

func (t *Tasks) apply(w *simulate.World) (err error) {
	if t == nil {
		return nil
	}
	b := simulate.Behavior{Image: t.Image, Do: simulate.Action(strings.ToLower(t.Do)), After: t.After}
	if b.Nodes, err = simulate.FindNodes(w.Frame(), t.Nodes...); err != nil {
		return err
	}
	if t.Service != "" {
		s, err := FindService(w.Snapshot(), t.Service)
		if err != nil {
			return err
		}
		b.Service = s.Spec.Name
	}
	return w.SetBehavior(b)
}

func (e Event) changeNodes(w *simulate.World) error {
	type change = func(...*cluster.Node) error
	edit := func(f func(*swarm.NodeSpec)) change {
		return func(nodes ...*cluster.Node) error { return w.UpdateNodes(f, nodes...) }
	}
	always := func(f func(...*cluster.Node)) change {
		return func(nodes ...*cluster.Node) error { f(nodes...); return nil }
	}
	label := cmp.Or(e.Label, &Label{})
	for _, action := range []struct {
		refs Names
		do   change
	}{
		{e.Recover, always(w.Recover)},
		{label.Nodes, edit(label.edit)},
		{e.Activate, edit(func(s *swarm.NodeSpec) { s.Availability = swarm.NodeAvailabilityActive })},
		{e.Pause, edit(func(s *swarm.NodeSpec) { s.Availability = swarm.NodeAvailabilityPause })},
		{e.Drain, edit(func(s *swarm.NodeSpec) { s.Availability = swarm.NodeAvailabilityDrain })},
		{e.Promote, edit(func(s *swarm.NodeSpec) { s.Role = swarm.NodeRoleManager })},
		{e.Demote, edit(func(s *swarm.NodeSpec) { s.Role = swarm.NodeRoleWorker })},
		{e.RemoveNode, w.RemoveNodes},
		{e.Disconnect, always(w.Disconnect)},
		{e.Fail, always(w.Fail)},
	} {
		if len(action.refs) == 0 {
			continue
		}
		nodes, err := simulate.FindNodes(w.Frame(), action.refs...)
		if err != nil {
			return err
		}
		if err := action.do(nodes...); err != nil {
			return err
		}
	}
	return nil
}

func (l *Label) edit(spec *swarm.NodeSpec) {
	maps.Copy(spec.Labels, l.Add)
	for _, key := range l.Remove {
		delete(spec.Labels, key)
	}
}

func (e Event) changeServices(w *simulate.World) error {
	var errs []error
	for _, ref := range slices.Sorted(maps.Keys(e.Scale)) {
		errs = append(errs, editService(w, ref, func(p *dryrun.Service) error {
			switch m := p.Spec.Mode; {
			case m.Replicated != nil:
				m.Replicated.Replicas = new(e.Scale[ref])
			case m.ReplicatedJob != nil:
				m.ReplicatedJob.TotalCompletions = new(e.Scale[ref])
			default:
				return fmt.Errorf("cannot scale %s: a global service has one task on each node", ref)
			}
			return nil
		}))
	}
	if u := e.Update; u != nil {
		errs = append(errs, editService(w, u.Service, func(p *dryrun.Service) error {
			if t := &p.Spec.TaskTemplate; u.Image == "" || t.ContainerSpec == nil {
				t.ForceUpdate++
			} else {
				t.ContainerSpec.Image = u.Image
			}
			return nil
		}))
	}
	for _, ref := range e.Rollback {
		errs = append(errs, editService(w, ref, func(p *dryrun.Service) error { p.Rollback = true; return nil }))
	}
	for _, ref := range e.Remove {
		s, err := FindService(w.Snapshot(), ref)
		if err == nil {
			err = w.Commit(cluster.RemoveOf(s))
		}
		errs = append(errs, err)
	}
	return cmp.Or(errs...)
}

// editService updates a service. edit gets a copy of its spec.
func editService(w *simulate.World, ref string, edit func(*dryrun.Service) error) error {
	s, err := FindService(w.Snapshot(), ref)
	if err != nil {
		return err
	}
	p := dryrun.Service{ID: s.ID}
	if p.Spec, err = asSent(s.Spec); err != nil {
		return err
	}
	if err := edit(&p); err != nil {
		return err
	}
	return dryrun.ApplyTo(w, &dryrun.Request{Services: []dryrun.Service{p}})
}

// asSent returns a deep copy of a spec, as the API would get it from a client.
func asSent(spec swarm.ServiceSpec) (c swarm.ServiceSpec, err error) {
	text, err := json.Marshal(spec)
	if err == nil {
		err = json.Unmarshal(text, &c)
	}
	if err != nil {
		return c, fmt.Errorf("cannot copy service %s: %w; this is a bug in miniswarm, please report it", spec.Name, err)
	}
	return c, nil
}

// FindService returns the service with that name or id. The name of the stack may be left out if the rest is unique.
func FindService(snap *cluster.Snapshot, ref string) (*cluster.Service, error) {
	if s := cmp.Or(snap.ServiceNamed(ref), snap.Service(ref)); s != nil {
		return s, nil
	}
	var found []*cluster.Service
	var names []string
	for s := range snap.Services() {
		names = append(names, s.Spec.Name)
		if s.Spec.Name == compose.ServiceName(s.Spec.Labels[compose.LabelStack], ref) {
			found = append(found, s)
		}
	}
	if len(found) > 1 {
		return nil, fmt.Errorf("several stacks have a service %q: use its full name, such as %s",
			ref, found[0].Spec.Name)
	}
	if len(found) == 0 {
		return nil, fmt.Errorf("there is no service %q; the cluster has %s", ref, cmp.Or(simulate.List(names), "none"))
	}
	return found[0], nil
}

// checkSize refuses services with more tasks than a world can have, before these are created.
func checkSize(w *simulate.World) error {
	var tasks uint64
	for s := range w.Snapshot().Services() {
		switch m := s.Spec.Mode; {
		case m.Replicated != nil && m.Replicated.Replicas != nil:
			tasks += *m.Replicated.Replicas
		case m.ReplicatedJob != nil && m.ReplicatedJob.TotalCompletions != nil:
			tasks += *m.ReplicatedJob.TotalCompletions
		default:
			tasks += uint64(w.Snapshot().Len(cluster.KindNode))
		}
	}
	if tasks > simulate.MaxTasks {
		return fmt.Errorf("a simulation has at most %d tasks; this one would have %d: use fewer replicas",
			simulate.MaxTasks, tasks)
	}
	return nil
}

// setRebalance turns automatic rebalancing on or off. A duration is its quiet time, and turns it on.
func (e Event) setRebalance(w *simulate.World) error {
	if e.Rebalance == "" {
		return nil
	}
	c := *w.Snapshot().Cluster()
	c.Spec.Labels = make(map[string]string)
	maps.Copy(c.Spec.Labels, w.Snapshot().Cluster().Spec.Labels)
	c.Spec.Labels[cluster.LabelRebalance] = strings.ToLower(e.Rebalance)
	if quiet, err := ParseDuration(e.Rebalance); err == nil {
		c.Spec.Labels[cluster.LabelRebalance], c.Spec.Labels[cluster.LabelRebalanceAfter] = "auto", quiet.String()
	}
	switch quiet, err := orchestrator.RebalanceAfter(c.Spec.Labels); {
	case err != nil:
		return fmt.Errorf("invalid rebalance %q: use auto, off, or a quiet time of at least 1s", e.Rebalance)
	case quiet == 0:
		w.Notef("automatic rebalancing is off")
	case w.Scorer() != nil:
		w.Notef("automatic rebalancing is left out, because it would not follow %s", w.Scorer().Name())
	default:
		w.Notef("the cluster rebalances when no node has changed for %s", quiet)
	}
	return w.Commit(cluster.UpdateOf(&c))
}
