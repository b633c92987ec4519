package volumeplace

import (
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/settings"
)

// Group is a placement group: services of a stack that run on one node. It is the value of
// [cluster.LabelPlacementGroup], which package grouping gives to all members.
type Group struct {
	GroupID
	// Reason says why the members need one node.
	Reason string
	// Node is where the whole group fitted when it was formed, which matters while members are yet to be created. With
	// Directories, it is where they were at the last deployment: see [Group.NodeOf].
	Node string `json:",omitempty"`
	// Directories are the sources of bind mounts that hold data of the members.
	Directories []string `json:",omitempty"`
}

// GroupID identifies a group. The zero value stands for no group.
type GroupID struct {
	// Stack is taken from the service, so that nobody can join another stack's group.
	Stack string `json:"-"`
	Name  string
}

// Label returns the group as the value of a label.
func (g Group) Label() string {
	text, _ := json.Marshal(g) // strings always have a JSON form
	return string(text)
}

// IsPinned reports whether the group can run only where its Directories are.
func (g Group) IsPinned() bool { return len(g.Directories) > 0 }

// String returns the group's name and reason.
func (g Group) String() string { return fmt.Sprintf("placement group %s (%s)", g.Name, g.Reason) }

// ParseGroup returns the group that the labels of a service name. Its Name is empty if there is none.
func ParseGroup(labels map[string]string) Group {
	text := labels[cluster.LabelPlacementGroup]
	if text == "" {
		return Group{}
	}
	var g Group
	if json.Unmarshal([]byte(text), &g) != nil || g.Name == "" {
		return Group{}
	}
	g.Stack = labels[cluster.LabelStack]
	return g
}

// GroupOf returns the group of a service. A service that was changed to opt out has left it.
func GroupOf(spec *swarm.ServiceSpec) (_ Group, isMember bool) {
	if g := ParseGroup(spec.Labels); g.Name != "" && !OptsOut(spec) {
		return g, true
	}
	return Group{}, false
}

// InGroup reports whether a service is a member of a group.
func InGroup(s *cluster.Service) bool {
	_, isMember := GroupOf(&s.Spec)
	return isMember
}

// OptsOut reports whether a spec asks for several nodes, or is free of its data.
func OptsOut(spec *swarm.ServiceSpec) bool {
	c := spec.TaskTemplate.ContainerSpec
	if c == nil || isGlobal(spec) || !settings.StayWithVolumes.Bool(spec.Labels) {
		return true
	}
	if Concurrency(spec) <= 1 {
		return false
	}
	return asksToSpread(spec.TaskTemplate.Placement) || slices.ContainsFunc(c.Mounts, HasNameTemplate)
}

// asksToSpread reports whether a placement, which may be nil, distributes replicas over nodes.
func asksToSpread(p *swarm.Placement) bool {
	if p == nil {
		return false
	}
	return p.MaxReplicas > 0 || len(p.Preferences) > 0
}

// Concurrency returns how many tasks a replicated service or job runs at a time.
func Concurrency(spec *swarm.ServiceSpec) int {
	const limit = 1 << 20 // the spec may not have been validated
	switch m := spec.Mode; {
	case m.Replicated != nil && m.Replicated.Replicas != nil:
		return int(min(*m.Replicated.Replicas, limit))
	case m.ReplicatedJob != nil && m.ReplicatedJob.MaxConcurrent != nil:
		return int(min(*m.ReplicatedJob.MaxConcurrent, limit))
	}
	return 1
}

// Binds reports whether a spec has a bind mount of a path.
func Binds(spec *swarm.TaskSpec, source string) bool {
	return spec.ContainerSpec != nil && slices.ContainsFunc(spec.ContainerSpec.Mounts, func(m mount.Mount) bool {
		return m.Type == mount.TypeBind && path.Clean(m.Source) == source
	})
}

// GroupAfterRollback returns the labels of an earlier spec with the service's present group, because a rollback does
// not take the data back to where it was. Only a spec with other directories returns to its own group.
func GroupAfterRollback(earlier, present map[string]string) map[string]string {
	then, now := ParseGroup(earlier), ParseGroup(present)
	isInUse := func(dir string) bool { return slices.Contains(now.Directories, dir) }
	hadOtherData := then.IsPinned() && !slices.ContainsFunc(then.Directories, isInUse)
	if now.Name == "" || hadOtherData {
		return earlier
	}
	labels := map[string]string{}
	maps.Copy(labels, earlier)
	labels[cluster.LabelPlacementGroup] = present[cluster.LabelPlacementGroup]
	return labels
}
