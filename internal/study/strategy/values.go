package strategy

import (
	"cmp"
	"maps"
	"slices"

	"github.com/docker/docker/api/types/swarm"
	"go.starlark.net/starlark"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file defines the read-only arguments of score(task, node), the Starlark function with which a custom placement
// strategy ranks nodes in a simulation.

type value = starlark.Value

// task is what a script sees of a task. The tasks that are placed together look alike, so it has no slot.
type task struct {
	*cluster.Task
	reserved, limits swarm.Resources
	replicas         uint64
	labels           map[string]string
}

var taskFields = map[string]func(task) value{
	"service":   func(t task) value { return starlark.String(t.ServiceAnnotations.Name) },
	"labels":    func(t task) value { return dict(t.labels, text) },
	"replicas":  func(t task) value { return starlark.MakeUint64(t.replicas) },
	"cpus":      func(t task) value { return cores(t.reserved.NanoCPUs) },
	"memory":    func(t task) value { return starlark.MakeInt64(t.reserved.MemoryBytes) },
	"resources": func(t task) value { return dict(amounts(t.reserved.GenericResources), starlark.MakeInt64) },
	"cpu_limit": func(t task) value { return cores(t.limits.NanoCPUs) },
}

func taskValue(snap *cluster.Snapshot, t *cluster.Task) value {
	v := task{Task: t, replicas: 1, labels: make(map[string]string)}
	if r := t.Spec.Resources; r != nil {
		v.reserved = *cmp.Or(r.Reservations, &swarm.Resources{})
		v.limits.NanoCPUs = cmp.Or(r.Limits, &swarm.Limit{}).NanoCPUs
	}
	if c := t.Spec.ContainerSpec; c != nil {
		maps.Copy(v.labels, c.Labels)
	}
	if s := snap.Service(t.ServiceID); s != nil {
		maps.Copy(v.labels, s.Spec.Labels)
		if m := s.Spec.Mode.Replicated; m != nil && m.Replicas != nil {
			v.replicas = *m.Replicas
		}
	}
	return &record[task]{kind: "task", name: t.ServiceAnnotations.Name, of: v, fields: taskFields}
}

// node is what a script sees of a node.
type node struct {
	*scheduler.NodeState
	snap *cluster.Snapshot
}

var nodeFields = map[string]func(node) value{
	"name":           func(n node) value { return starlark.String(n.Node.Name()) },
	"labels":         func(n node) value { return dict(n.Node.Spec.Labels, text) },
	"role":           func(n node) value { return starlark.String(n.Node.Spec.Role) },
	"cpus":           func(n node) value { return cores(n.Node.Description.Resources.NanoCPUs) },
	"memory":         func(n node) value { return starlark.MakeInt64(n.Node.Description.Resources.MemoryBytes) },
	"free_cpus":      func(n node) value { return cores(n.FreeNanoCPUs) },
	"free_memory":    func(n node) value { return starlark.MakeInt64(n.FreeMemory) },
	"free_resources": func(n node) value { return dict(n.FreeResources(), starlark.MakeInt64) },
	"tasks":          func(n node) value { return starlark.MakeInt(n.ActiveTasks) },
	"service_tasks":  func(n node) value { return starlark.MakeInt(n.ServiceTasks) },
	"services":       func(n node) value { return dict(n.servicesByName(), starlark.MakeInt) },
	"failures":       func(n node) value { return starlark.MakeInt(n.RecentFailures) },
	"fits":           func(n node) value { return starlark.Bool(n.Fits) },
}

func nodeValues(snap *cluster.Snapshot, nodes []scheduler.NodeState) starlark.Tuple {
	records, all := make([]record[node], len(nodes)), make(starlark.Tuple, len(nodes))
	for i := range nodes {
		records[i] = record[node]{kind: "node", name: nodes[i].Node.Name(), of: node{&nodes[i], snap}, fields: nodeFields}
		all[i] = &records[i]
	}
	return all
}

func (n node) servicesByName() map[string]int {
	tasks := make(map[string]int)
	for id, count := range n.Services() {
		if s := n.snap.Service(id); s != nil {
			tasks[s.Spec.Name] = count
		}
	}
	return tasks
}

func amounts(resources []swarm.GenericResource) map[string]int64 {
	byKind := make(map[string]int64)
	for _, r := range resources {
		if d := r.DiscreteResourceSpec; d != nil {
			byKind[d.Kind] += d.Value
		}
	}
	return byKind
}

func cores(nanoCPUs int64) value { return starlark.Float(float64(nanoCPUs) / 1e9) }

func text(s string) starlark.String { return starlark.String(s) }

// dict returns a frozen dict. Its keys are sorted, because a script can see their order.
func dict[V any, S value](m map[string]V, convert func(V) S) value {
	d := starlark.NewDict(len(m))
	for _, key := range slices.Sorted(maps.Keys(m)) {
		_ = d.SetKey(starlark.String(key), convert(m[key])) // a new dict takes any string
	}
	d.Freeze()
	return d
}

// record is a value with fields, which are computed when a script asks for them.
type record[T any] struct {
	kind, name string
	of         T
	fields     map[string]func(T) value
	// dicts has the dicts that were computed, so that a loop over all nodes does not build them again for each node.
	dicts map[string]value
}

func (r *record[T]) String() string        { return "<" + r.kind + " " + r.name + ">" }
func (r *record[T]) Type() string          { return r.kind }
func (r *record[T]) Freeze()               {}
func (r *record[T]) Truth() starlark.Bool  { return true }
func (r *record[T]) Hash() (uint32, error) { return starlark.String(r.name).Hash() }
func (r *record[T]) AttrNames() []string   { return slices.Sorted(maps.Keys(r.fields)) }

func (r *record[T]) Attr(name string) (value, error) {
	field := r.fields[name]
	if known := r.dicts[name]; known != nil || field == nil {
		return known, nil // for nil, Starlark names the field that was probably meant
	}
	v := field(r.of)
	if _, is := v.(*starlark.Dict); is {
		if r.dicts == nil {
			r.dicts = make(map[string]value)
		}
		r.dicts[name] = v
	}
	return v, nil
}
