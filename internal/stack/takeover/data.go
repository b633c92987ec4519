package takeover

import (
	"cmp"
	"path"
	"slices"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/volume/replicadata"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// This file makes sure that each service starts on the data of the containers that it replaces.

// NeedsNodes reports whether the decision depends on the response to [Facts.Question].
func (f Facts) NeedsNodes() bool {
	hasUnchecked := len(f.Unreachable)+len(f.Skipped) > 0
	mayShareData := hasUnchecked && len(f.newData()) > 0
	mayMeetWriter := len(f.Projects)+len(f.OtherWriters) > 0 && len(f.AddedData()) > 0
	return f.Requested || mayShareData || mayMeetWriter
}

// newData returns the volumes and paths that the stack will write, unless it is deployed already.
func (f Facts) newData() (data []api.ComposeMount) {
	if f.isDeployed() {
		return nil
	}
	for _, s := range f.Services {
		for _, m := range s.mounts() {
			source := api.ComposeMount{Source: sourceOf(m)}
			if m.Source != "" && !m.ReadOnly && !isSystemPath(source) {
				data = append(data, source)
			}
		}
	}
	return data
}

// Question asks where the services may run, and which nodes have the data of the stack or the projects.
func (f Facts) Question() api.SourcesRequest {
	q := api.SourcesRequest{Constraints: make(map[string][]string)}
	for _, s := range f.Services {
		q.Constraints[s.Name] = cmp.Or(s.TaskTemplate.Placement, &swarm.Placement{}).Constraints
	}
	mounts := f.newData()
	for _, p := range f.Projects {
		for _, c := range p.Containers {
			mounts = append(mounts, c.Mounts...)
		}
	}
	for _, m := range mounts {
		if path.IsAbs(m.Source) {
			q.Paths = append(q.Paths, m.Source)
		} else {
			q.Volumes = append(q.Volumes, m.Source)
		}
	}
	return q
}

func (d *decider) planService(s Service, replicas []api.ComposeContainer) {
	runs := slices.ContainsFunc(replicas, func(c api.ComposeContainer) bool { return c.Running })
	if s.IsDeployed && !runs {
		return // its data is newer than Compose's, and its file may have changed since
	}
	var data []api.ComposeMount
	for i, c := range replicas {
		for _, m := range c.Mounts {
			if d.planMount(s, i+1, m) {
				data = append(data, m)
			}
		}
	}
	pull := api.TakeOverPull{Service: s.Name}
	for _, n := range d.Nodes {
		mayRun := s.mayRunOn(n) && (len(data) == 0 || n.ID == d.Project.NodeID)
		if mayRun && !n.Silent && volumeplace.Concurrency(&s.ServiceSpec) > 0 {
			pull.NodeIDs = append(pull.NodeIDs, n.ID)
		}
	}
	d.Steps.Pulls = append(d.Steps.Pulls, pull)
	lacksNode := len(pull.NodeIDs) == 0 && volumeplace.Concurrency(&s.ServiceSpec) > 0
	switch own := d.projectNode(); {
	case lacksNode && !own.Allowed.Covers(s.needs()):
		d.refuse("%s needs a node that allows %q; run 'miniswarm node update --allow %s %s'",
			s.Name, s.needs(), d.allowanceFor(own), d.Project.Node)
	case len(data) > 0:
		d.checkNode(s, data)
	case lacksNode:
		d.refuse("no available node meets the constraints of %s, which Compose ignores; change them", s.Name)
	}
}

func (d *decider) projectNode() (own api.NodeSources) {
	for _, n := range d.Nodes {
		if n.ID == d.Project.NodeID {
			own = n
		}
	}
	return own
}

// allowanceFor returns what a node must allow to run the whole stack, beside what it runs now.
func (d *decider) allowanceFor(n api.NodeSources) cluster.Allowance {
	words := n.Allowed.String()
	for _, s := range d.Services {
		words += "," + s.needs().String()
	}
	all, _ := cluster.ParseAllowance(words) // they are valid
	return all
}

// planMount reports whether a replica needs the project's node for a mount of its predecessor.
func (d *decider) planMount(s Service, slot int, theirs api.ComposeMount) (needsNode bool) {
	ours, p := replicadata.MountAt(s.ServiceSpec, theirs.Target), d.Project
	isPath := path.IsAbs(theirs.Source)
	_, isUploaded := cluster.SentFiles(ours)
	switch {
	case isSystemPath(theirs), isConfigFile(theirs) && p.Dir == d.Dir:
	case sourceOf(ours) == theirs.Source && isPath:
		return !theirs.ReadOnly
	case sourceOf(ours) == theirs.Source:
		return volumeplace.IsLocal(ours)
	case theirs.Anonymous:
		return isLendable(theirs) && d.lend(s, slot, theirs)
	case theirs.ReadOnly && (isUploaded || ours.Source == ""): // Compose bind-mounts secrets and configs too
	case isPath && p.Dir != d.Dir:
		d.refuse("%s would start without %s on %s; deploy from %s there, or write that path as the source of %s",
			s.Name, theirs.Source, p.Node, p.Dir, theirs.Target)
	case isUploaded:
		d.refuse("%s would get only a copy of %s; mount it with :ro, or add the constraint node.hostname==%s "+
			"and leave out --send-files", s.Name, theirs.Source, p.Node)
	default:
		d.refuse("%s would mount %s at %s instead of %s; use the same name and files as Compose project %s",
			s.Name, cmp.Or(ours.Source, "nothing"), theirs.Target, describe(theirs), p.Name)
	}
	return false
}

// lend passes an anonymous volume on to a replica, and reports whether it has done so.
func (d *decider) lend(s Service, slot int, m api.ComposeMount) bool {
	switch {
	case s.IsDeployed && m.Lent: // the replica waits for it
	case s.IsDeployed:
		d.refuse("both %s and Compose's container have an anonymous volume at %s; to continue with Compose's, run "+
			"'miniswarm service rm %[1]s', or else 'docker compose stop'", s.Name, m.Target)
	case !s.keepsData():
		d.warn("%s keeps no anonymous volumes, so the data in %s stays with Compose's container", s.Name, m.Target)
	case !s.hasReplicaVolume(m.Target):
		d.refuse("%s has another mount at %s, where Compose has an anonymous volume; change it after the takeover",
			s.Name, m.Target)
	case slot > max(volumeplace.Concurrency(&s.ServiceSpec), 1):
		d.refuse("%s has fewer replicas than under Compose, and each has data in %s; set deploy.replicas", s.Name, m.Target)
	default:
		if s.Mode.Global != nil {
			slot = 0
		}
		d.Steps.Loans = append(d.Steps.Loans,
			api.VolumeLoan{Volume: m.Source, Stack: d.Stack, Service: s.Name, Target: m.Target, Slot: slot})
		return true
	}
	return false
}

// checkNode refuses unless the usual placement rules bring the service to its data: either no other node may run it,
// or it has a single replica, and a named volume or a directory that no other node has.
func (d *decider) checkNode(s Service, data []api.ComposeMount) {
	own := d.projectNode()
	var hasChoice, isAmbiguous bool
	for _, n := range d.Nodes {
		if n.ID != own.ID {
			hasChoice, isAmbiguous = hasChoice || s.mayRunOn(n), isAmbiguous || hasAny(n, data)
		}
	}
	isSingle := volumeplace.Concurrency(&s.ServiceSpec) <= 1 && !volumeplace.OptsOut(&s.ServiceSpec)
	findsData := s.Mode.Global != nil || isSingle && hasAny(own, data) && !isAmbiguous
	switch node := d.Project.Node; {
	case !d.Project.IsActive:
		d.refuse("%s accepts no new tasks; run 'miniswarm node update --availability active %[1]s'", node)
	case !s.mayRunOn(own):
		d.refuse("the constraints of %s exclude %s, which has its data; change them", s.Name, node)
	case hasChoice && !findsData:
		d.refuse("%s could start on another node, without its data in %s; for this deployment, add to the service:\n"+
			"    deploy: {placement: {constraints: [node.hostname==%s]}}", s.Name, data[0].Target, node)
	}
}

// hasAny reports whether a node has a named volume or a local directory that is the source of one of the mounts.
func hasAny(n api.NodeSources, mounts []api.ComposeMount) bool {
	return slices.ContainsFunc(mounts, func(m api.ComposeMount) bool {
		kind := n.Kinds[m.Source]
		return slices.Contains(n.Volumes, m.Source) || kind == api.PathFilled || kind == api.PathEmpty
	})
}

func (s Service) mounts() []mount.Mount { return s.TaskTemplate.ContainerSpec.Mounts }

func (s Service) ports() []swarm.PortConfig {
	return cmp.Or(s.EndpointSpec, &swarm.EndpointSpec{}).Ports
}

func (s Service) mayRunOn(n api.NodeSources) bool {
	return !n.Drained && slices.Contains(n.Services, s.Name) && n.Allowed.Covers(s.needs())
}

func (s Service) needs() cluster.Allowance { return cluster.Needs(s.TaskTemplate.ContainerSpec) }

func (s Service) keepsData() bool {
	isJob := s.Mode.ReplicatedJob != nil || s.Mode.GlobalJob != nil
	return !isJob && settings.StayWithVolumes.Bool(s.Labels)
}

func (s Service) hasReplicaVolume(target string) bool {
	m := replicadata.MountAt(s.ServiceSpec, target)
	return s.keepsData() && m.Type == mount.TypeVolume && m.Source == "" && !m.ReadOnly
}
