package ui

import (
	"cmp"
	"maps"
	"net/url"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file builds the cluster map, which shows the nodes and their tasks at one step of the timeline (a moment).

const (
	// maxNodes is how many nodes the map shows one by one. More are shown in groups.
	maxNodes = 200
	// maxTiles is how many tasks the map shows. The nodes share them equally.
	maxTiles = 4000
	// maxRows limits the other lists.
	maxRows = 200
)

type clusterMap struct {
	Totals   totals        `json:"totals"`
	Nodes    []nodeView    `json:"nodes,omitempty"`
	Groups   []group       `json:"groups,omitempty"`
	Services []serviceView `json:"services,omitempty"`
	Waiting  []taskView    `json:"waiting,omitempty"`
	Managers []managerView `json:"managers,omitempty"`
	// Down has the first of the nodes that are down.
	Down []match `json:"down,omitempty"`
	// Problems is only set for a real cluster.
	Problems     []problem `json:"problems,omitempty"`
	MoreProblems int       `json:"moreProblems"`
	// Notifies is set if the cluster reports its failures to a URL.
	Notifies bool `json:"notifies,omitempty"`
	// Backup describes the last backup.
	Backup string `json:"backup"`
	// Labels has the keys by which nodes can be grouped.
	Labels []string `json:"labels,omitempty"`
	// Load is set in a simulation with traffic.
	Load *load `json:"load,omitempty"`
}

type totals struct {
	Nodes   int      `json:"nodes"`
	Down    int      `json:"down"`
	Running int      `json:"running"`
	Waiting int      `json:"waiting"`
	CPU     resource `json:"cpu"`
	Memory  resource `json:"memory"`
}

type resource struct {
	Total    int64 `json:"total"`
	Reserved int64 `json:"reserved"`
}

type nodeView struct {
	ID           string            `json:"id"`
	Name         string            `json:"name"`
	Role         string            `json:"role"`
	State        string            `json:"state"`
	Availability string            `json:"availability"`
	Labels       map[string]string `json:"labels,omitempty"`
	CPU          resource          `json:"cpu"`
	Memory       resource          `json:"memory"`
	Tasks        []taskView        `json:"tasks,omitempty"`
	MoreTasks    int               `json:"moreTasks"`
}

type taskView struct {
	ID      string `json:"id"`
	Name    string `json:"name"`
	Slot    int    `json:"slot"`
	Service string `json:"service"`
	Color   int    `json:"color"`
	State   string `json:"state"`
	// CPU and Memory are what the task reserves on its node.
	CPU    int64 `json:"cpu,omitempty"`
	Memory int64 `json:"memory,omitempty"`
	// Outdated is set if an update has yet to replace the task.
	Outdated bool `json:"outdated,omitempty"`
	// Preview is "arrives" or "leaves" if the previewed change starts or stops the task.
	Preview string `json:"preview,omitempty"`
}

type managerView struct {
	Name      string `json:"name"`
	Leader    bool   `json:"leader"`
	Reachable bool   `json:"reachable"`
	Index     uint64 `json:"index"`
}

// clusterMap returns the map. The query selects the nodes, see selectNodes.
func (m *moment) clusterMap(query url.Values) clusterMap {
	out := clusterMap{Notifies: m.snap.Notifier() != nil, Backup: problems.DescribeBackup(m.snap.LastBackup(), m.now)}
	for _, service := range slices.SortedFunc(m.snap.Services(), byServiceName) {
		out.Services = append(out.Services, m.serviceView(service))
		for t := range m.snap.TasksOfService(service.ID) {
			switch m.taskState(t) {
			case "running":
				out.Totals.Running++
			case "waiting":
				if out.Totals.Waiting++; len(out.Waiting) < maxRows {
					out.Waiting = append(out.Waiting, m.taskView(t))
				}
			}
		}
	}
	// m.before is set only in the preview of a change.
	if m.before == nil && m.source.isReal() {
		out.Problems, out.MoreProblems = limited(problemsOf(m.snap, problems.Stored(m.snap, m.managers, m.now)), maxRows)
	}
	nodes := scheduler.Usage(m.snap)
	labels := map[string]string{}
	for i := range nodes {
		node := m.snap.Node(nodes[i].NodeID)
		maps.Copy(labels, node.Spec.Labels)
		out.Totals.add(node, &nodes[i])
		if node.Status.State == swarm.NodeStateDown && len(out.Down) < maxMatches {
			out.Down = append(out.Down, match{"node", node.ID, simulate.NodeName(m.snap, node.ID)})
		}
	}
	out.Labels, _ = limited(slices.Sorted(maps.Keys(labels)), maxRows)
	nodes, out.Groups = m.selectNodes(nodes, query)
	for i := range nodes {
		out.Nodes = append(out.Nodes, m.nodeView(&nodes[i], maxTiles/len(nodes)))
	}
	if m.before == nil {
		out.Load = m.simulatedLoad(out.Nodes)
	}
	for _, manager := range m.managers {
		out.Managers = append(out.Managers,
			managerView{manager.Hostname, manager.Leader, manager.Reachable, manager.Index})
	}
	return out
}

func (t *totals) add(node *cluster.Node, usage *scheduler.NodeUsage) {
	t.Nodes++
	switch nodeState(node) {
	case "down":
		t.Down++
	case "ready":
		t.CPU.Total += usage.Total.NanoCPUs
		t.CPU.Reserved += usage.Reserved.NanoCPUs
		t.Memory.Total += usage.Total.MemoryBytes
		t.Memory.Reserved += usage.Reserved.MemoryBytes
	}
}

// nodeState says in one word whether a node takes tasks, and why not.
func nodeState(n *cluster.Node) string {
	switch {
	case n.State() != swarm.NodeStateReady:
		return string(cmp.Or(n.State(), swarm.NodeStateUnknown))
	case n.Spec.Availability == swarm.NodeAvailabilityDrain:
		return "drained"
	case n.Spec.Availability == swarm.NodeAvailabilityPause:
		return "paused"
	}
	return "ready"
}

func (m *moment) nodeView(usage *scheduler.NodeUsage, maxTasks int) nodeView {
	n := m.snap.Node(usage.NodeID)
	v := nodeView{
		ID: n.ID, Name: simulate.NodeName(m.snap, n.ID), Role: string(n.Spec.Role), State: nodeState(n),
		Availability: usage.Availability, Labels: n.Spec.Labels,
		CPU:    resource{usage.Total.NanoCPUs, usage.Reserved.NanoCPUs},
		Memory: resource{usage.Total.MemoryBytes, usage.Reserved.MemoryBytes},
	}
	if m.frame().Silent[n.ID] && v.State != "down" {
		v.State = "silent" // only a simulation knows of a failure before the leader does
	}
	for _, manager := range m.managers {
		if manager.Leader && manager.NodeID == n.ID {
			v.Role = "leader"
		}
	}
	if m.before != nil {
		v.Tasks = m.previewTasks(n.ID)
	} else {
		for t := range m.snap.TasksOfNode(n.ID) {
			if m.onMap(t) {
				v.Tasks = append(v.Tasks, m.taskView(t))
			}
		}
	}
	slices.SortStableFunc(v.Tasks, func(a, b taskView) int { return cmp.Or(a.Color-b.Color, a.Slot-b.Slot) })
	v.Tasks, v.MoreTasks = limited(v.Tasks, maxTasks)
	return v
}

// onMap reports whether the map shows a task on its node. A failed or lost task stays until its replacement has run.
func (m *moment) onMap(t *cluster.Task) bool {
	switch state := m.taskState(t); {
	case t.Attachment() || state == "ended" || state == "waiting":
		return false
	case state != "failed" && state != "lost":
		return true
	case t.OneOff != nil:
		return false
	}
	slot := m.snap.TasksOfSlot(t.ServiceID, t.Slot)
	if t.SlotName() == t.NodeID {
		slot = m.snap.TasksOfNode(t.NodeID)
	}
	for other := range slot {
		if other.ServiceID == t.ServiceID && other.CreatedAt.After(t.CreatedAt) &&
			!cluster.Before(other.Status.State, swarm.TaskStateRunning) {
			return false
		}
	}
	return t.DesiredState != swarm.TaskStateRemove
}

func failed(t *cluster.Task) bool {
	return t.Status.State == swarm.TaskStateFailed || t.Status.State == swarm.TaskStateRejected
}

// taskState reduces the state, the desired state and the node's state to what the map can mark.
func (m *moment) taskState(t *cluster.Task) string {
	assigned := t.NodeID != "" && !cluster.Before(t.Status.State, swarm.TaskStateAssigned)
	switch {
	case failed(t):
		return "failed"
	case cluster.Terminal(t.Status.State) || !assigned && !t.Wanted():
		return "ended"
	case !assigned:
		return "waiting"
	}
	switch node := m.snap.Node(t.NodeID); {
	case node == nil || node.Failed():
		return "lost"
	case !t.Wanted():
		return "stopping"
	case t.Status.State == swarm.TaskStateRunning:
		return "running"
	}
	return "starting"
}

func (m *moment) taskView(t *cluster.Task) taskView {
	v := taskView{
		ID: t.ID, Name: simulate.TaskName(m.snap, t), Slot: t.Slot, Service: t.Owner(),
		Color: m.source.color(t.Owner()), State: m.taskState(t),
		Outdated: outdated(m.snap.Service(t.ServiceID), t),
	}
	if r := t.Spec.Resources; r != nil && r.Reservations != nil && t.Live() {
		v.CPU, v.Memory = r.Reservations.NanoCPUs, r.Reservations.MemoryBytes
	}
	return v
}

// limited returns the first n elements and the number of the others.
func limited[T any](all []T, n int) (first []T, more int) {
	return all[:min(n, len(all))], max(0, len(all)-n)
}
