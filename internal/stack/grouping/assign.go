package grouping

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/rollout/members"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file forms the placement groups of a stack: sets of services that must run on one node, because they share a
// volume or host directory, or one of them mounts the Docker socket. A member is a service that may join a group, and a
// candidate is a proposed group (links.go). A group is stored as a label on each of its services.

// Deployment is a stack that is about to be deployed.
type Deployment struct {
	// Services may have several specs of one name. The last one counts.
	Services []swarm.ServiceSpec
	api.StackPlacement
	// Removed has the ids of the services that the deployment removes.
	Removed []string
	// Restricted is set for a deploy key, whose labels must not choose a manager.
	Restricted bool
}

// Result has the groups of a deployment.
type Result struct {
	// Labels has the values of [cluster.LabelPlacementGroup], by the names of the services.
	Labels   map[string]string
	Problems []api.Problem
}

// WithLabel returns a spec that has a value of [Result.Labels], or no such label if that is empty.
func WithLabel(spec swarm.ServiceSpec, value string) swarm.ServiceSpec {
	if spec.Labels[cluster.LabelPlacementGroup] == value {
		return spec
	}
	labels := map[string]string{}
	maps.Copy(labels, spec.Labels)
	if labels[cluster.LabelPlacementGroup] = value; value == "" {
		delete(labels, cluster.LabelPlacementGroup)
	}
	spec.Labels = labels
	return spec
}

// assigner is one call of [Assign].
type assigner struct {
	Result
	snap       *cluster.Snapshot
	now        time.Time
	restricted bool
	volumes    *volumeplace.Index
	// accounts tracks the nodes' free capacity after the groups formed so far. crowded also subtracts the new services
	// that need no group.
	accounts, crowded *scheduler.Accounts
	stores            members.Stores
	// placed has the nodes of the services in the groups that were formed, by service id.
	placed map[string]string
	// taken has the names of those groups.
	taken map[string]bool
}

// maxMounts bounds the comparison of mounts, which comes before any validation of the request.
const maxMounts = 10_000

// Assign forms the groups of a deployment, and refuses changes that would start a deployed service empty.
func Assign(snap *cluster.Snapshot, d Deployment, now time.Time) Result {
	a := &assigner{
		Result: Result{Labels: make(map[string]string)}, snap: snap, now: now, restricted: d.Restricted,
		placed: make(map[string]string), taken: make(map[string]bool),
	}
	services, mounts := servicesOf(snap, d.Services), 0
	for _, s := range services {
		mounts += max(len(s.Spec.TaskTemplate.ContainerSpec.Mounts), len(d.Directories[s.Spec.Name]))
	}
	if mounts > maxMounts {
		a.refuse(services[0].Spec.Name, "the stack has more than %d mounts; split it", maxMounts)
		return a.Result
	}
	omitted := omittedMembers(snap, services, d.Removed)
	hasBridge := func(s *cluster.Service) bool { return cluster.HasNodeNetworks(s.Spec.TaskTemplate.ContainerSpec) }
	if mounts+len(omitted) == 0 && !slices.ContainsFunc(services, hasBridge) { // an image's volume needs no mount
		return a.Result
	}
	a.volumes = volumeplace.IndexOf(snap)
	all := a.membersOf(services, d.Directories)
	if slices.ContainsFunc(a.Problems, func(p api.Problem) bool { return !p.Warning }) {
		return a.Result
	}
	for _, m := range omitted {
		services = append(services, m.Service)
	}
	a.stores = members.Find(slices.Values(services))
	user := socketUser(services, d.Generated)
	if old := snap.ServiceNamed(user); d.Restricted && old != nil && !volumeplace.InGroup(old) {
		user = "" // a deploy key cannot change that service, so it would not join
	}
	candidates := withSocket(byData(slices.Concat(all, omitted)), user, a.stores)
	a.openAccounts(services, candidates)
	for _, c := range candidates {
		a.form(c)
	}
	for _, m := range all {
		if m.was.Name != "" && a.Labels[m.name()] == "" {
			a.warn(m, "leaves its %s, and may run apart from the others", m.was)
		}
	}
	return a.Result
}

// membersOf returns the services that may join a group, and checks that none leaves its data behind.
func (a *assigner) membersOf(services []*cluster.Service, directories map[string][]api.HostDirectory) (all []*member) {
	for _, s := range services {
		if old := a.snap.Service(s.ID); old != nil {
			if why := a.volumes.AwayFromData(a.snap, old, s); why != "" {
				a.refuse(s.Spec.Name, "%s", why)
			}
		}
		if MayJoin(&s.Spec) {
			all = append(all, newMember(a.snap, s, directories[s.Spec.Name]))
		} else if why := a.volumes.AwayFromBridge(a.snap, s, s); why != "" {
			a.refuse(s.Spec.Name, "%s", why)
		}
	}
	for _, c := range byData(all) {
		eligible := c.eligible() // a constraint of one service moves all that share its directory
		for _, m := range c.members {
			for _, owner := range c.members {
				if why := a.volumes.AwayFromBridge(a.snap, m.Service, owner.Service); why != "" {
					a.refuse(m.name(), "%s", why)
					break
				}
			}
			for _, dir := range m.directories {
				m.locations = append(m.locations, a.locate(m, dir, eligible))
			}
		}
	}
	return all
}

// omittedMembers returns the members of the stack's groups that stay deployed although the deployment lacks them, as
// for an inactive profile.
func omittedMembers(snap *cluster.Snapshot, services []*cluster.Service, removed []string) (omitted []*member) {
	if len(services) == 0 {
		return nil
	}
	for s := range snap.Services() {
		_, isDeployed := slices.BinarySearchFunc(services, s, compareNames)
		if isDeployed || stackOf(s) != stackOf(services[0]) {
			continue
		}
		if volumeplace.InGroup(s) && !slices.Contains(removed, s.ID) {
			omitted = append(omitted, deployedMember(snap, s))
		}
	}
	return omitted
}

// servicesOf returns the services of specs, ordered by name. Those that are deployed have their ids and present groups.
func servicesOf(snap *cluster.Snapshot, specs []swarm.ServiceSpec) []*cluster.Service {
	byName := make(map[string]*cluster.Service)
	for _, spec := range specs {
		if spec.TaskTemplate.ContainerSpec == nil {
			continue
		}
		if spec.Mode == (swarm.ServiceMode{}) {
			spec.Mode.Replicated = &swarm.ReplicatedService{}
		}
		s := &cluster.Service{}
		s.ID, s.Spec = "new "+spec.Name, WithLabel(spec, "")
		if old := snap.ServiceNamed(spec.Name); old != nil && stackOf(old) == stackOf(s) {
			s.ID, s.Spec = old.ID, WithLabel(spec, old.Spec.Labels[cluster.LabelPlacementGroup])
			s.Spec.TaskTemplate.ForceUpdate = old.Spec.TaskTemplate.ForceUpdate
		}
		byName[spec.Name] = s
	}
	return slices.SortedFunc(maps.Values(byName), compareNames)
}

func compareNames(a, b *cluster.Service) int { return cmp.Compare(a.Spec.Name, b.Spec.Name) }

func stackOf(s *cluster.Service) string { return s.Spec.Labels[cluster.LabelStack] }

// form gives the members of a candidate their label, or else forms what it can of its parts.
func (a *assigner) form(c candidate) {
	if c.reason == "" {
		return
	}
	node, obstacle := a.place(c)
	if m := c.members[0]; obstacle != "" && len(c.members) == 1 && m.isPinned() {
		a.refuse(m.name(), "would start without some of its data: %s", obstacle)
		return
	}
	if obstacle != "" {
		a.warn(c.members[0], "%s should run on one node, but %s", c, obstacle)
		for _, part := range c.fallback() {
			a.form(part)
		}
		return
	}
	g := a.groupOf(c, node)
	a.taken[g.Name] = true
	for _, m := range c.members {
		a.join(m, g, node)
	}
	a.warnOfStores(c)
}

// warnOfStores names the members of each replicated store that a group keeps from running on different nodes.
func (a *assigner) warnOfStores(c candidate) {
	for _, m := range c.members {
		var together []string
		for _, other := range c.members {
			if slices.Contains(a.stores[m.ID], other.ID) {
				together = append(together, other.name())
			}
		}
		if isFirst := len(together) > 1 && together[0] == m.name(); isFirst && len(c.eligible()) > 1 {
			a.warn(m, "warning: the replicated store's members %s are forced onto ONE node (%s), and fail together; "+
				"to separate them, %s", list(together), c.reason, members.HowToUnshare)
		}
	}
}

// join makes a service a member of a group on a node, unless it would leave data in replica volumes behind.
func (a *assigner) join(m *member, g volumeplace.Group, node string) {
	if why := apart(a.snap, m.ID, node); why != "" && len(m.volumes)+len(m.paths) == 0 {
		if volume := writtenVolume(a.snap, m.ID, node); m.was.Name == "" && volume != "" {
			a.warn(m, "%s, and stays there with its anonymous volumes and writable files; to join its %s, run "+
				"'miniswarm volume move %s %s' and deploy again", why, g, volume, a.snap.NodeName(node))
			return
		}
		a.warn(m, "%s; it joins its %s at its next update or restart; "+
			"to move it now, run 'miniswarm service update --force %s'", why, g, m.name())
	}
	a.Labels[m.name()], a.placed[m.ID] = g.Label(), node
	for _, l := range m.locations {
		others := slices.DeleteFunc(slices.Clone(l.others), func(id string) bool { return id == node })
		if len(others) > 0 {
			a.warn(m, "is pinned to %s on %s, and does not use the files that %s may have there; to choose "+
				"another node, add node.hostname==NODE to the constraints of the services in its group",
				l.path, a.names([]string{node}), a.names(others))
		}
	}
}

// writtenVolume returns a replica volume with data that a service uses on another node than the given one, or "".
func writtenVolume(snap *cluster.Snapshot, serviceID, node string) string {
	for t := range snap.TasksOfService(serviceID) {
		if !t.Running() || t.NodeID == node {
			continue
		}
		for _, v := range replicadata.Volumes(t) {
			if v.HasData() || !replicadata.AreNamedOn(snap.Node(t.NodeID)) { // Stored by 0.7: tasks list no writes
				return v.Name
			}
		}
	}
	return ""
}

// groupOf returns the label for a candidate on a node. It keeps what it can of a deployed label, because the members
// of a group get a new one at different times.
func (a *assigner) groupOf(c candidate, node string) volumeplace.Group {
	g := volumeplace.Group{Reason: c.reason, Node: node}
	for _, m := range c.members {
		for _, s := range m.locations {
			g.Directories = append(g.Directories, s.path)
		}
		if g.Name == "" && !a.taken[m.was.Name] {
			g.Name = m.was.Name
		}
	}
	slices.Sort(g.Directories)
	g.Directories = slices.Compact(g.Directories)
	for g.Name = cmp.Or(g.Name, c.members[0].name()); a.taken[g.Name]; {
		g.Name += "-2"
	}
	keepsNode := a.restricted && c.isDeployed() // a deploy key cannot update the members that have the directories
	switch {
	case g.IsPinned() && !keepsNode:
	case c.isDeployed():
		g.Node = c.members[0].was.Node
	case a.isForbidden(node):
		g.Node = ""
	}
	return g
}

// apart says that a service runs on another node than the given one, "" if it does not.
func apart(snap *cluster.Snapshot, serviceID, node string) string {
	for t := range snap.TasksOfService(serviceID) {
		if t.Running() && node != "" && t.NodeID != node {
			return fmt.Sprintf("runs on %s instead of %s", snap.NodeName(t.NodeID), snap.NodeName(node))
		}
	}
	return ""
}

func (a *assigner) warn(m *member, format string, args ...any) {
	a.Problems = append(a.Problems,
		api.Problem{Kind: "service", Name: m.name(), Message: fmt.Sprintf(format, args...), Warning: true})
}

func (a *assigner) refuse(service, format string, args ...any) {
	a.Problems = append(a.Problems, api.Problem{Kind: "service", Name: service, Message: fmt.Sprintf(format, args...)})
}

func (a *assigner) names(nodes []string) string {
	var names []string
	for _, id := range nodes {
		names = append(names, a.snap.NodeName(id))
	}
	return list(names)
}

// list joins the first few of the distinct items, sorted.
func list(items []string) string {
	const maxNamed = 6
	items = slices.Compact(slices.SortedFunc(slices.Values(items), scheduler.CompareNames))
	return humanize.FirstFew(items, maxNamed)
}
