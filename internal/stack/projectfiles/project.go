package projectfiles

import (
	"path"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/pathname"
	"github.com/miniswarm/miniswarm/internal/network/nodenetwork"
	"github.com/miniswarm/miniswarm/internal/volume/hostdata"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// This file collects the bind mounts of a Compose project, and the facts from which decide.go chooses to keep each one,
// upload its source (the host path), or replace it with a volume.

// Project is a stack that is about to be deployed.
type Project struct {
	Stack string
	// Dir is the project's directory, as a clean and absolute path. Like all sources, it is written as on a node.
	Dir string
	// Services are as the files have them. [Plan.Apply] changes them.
	Services []swarm.ServiceSpec
	// Deployed has the services that the stack has now, by name.
	Deployed map[string]swarm.Service
	// SendAlways sends files and read-only directories also if the nodes have them.
	SendAlways bool
	// Prunes is set if the deployment removes the Deployed services that are not among the Services.
	Prunes bool

	binds []*bind
}

// bind is a bind mount of a service.
type bind struct {
	service *swarm.ServiceSpec
	index   int // in the service's mounts
	mount.Mount
	relative, mayCreate bool
	// ofProject is set if the source may be sent. Then local describes it, otherwise outside.
	ofProject bool
	local     Local
	outside   Kind
}

// FindBinds notes the bind mounts, and reports whether there are any. written says how the files write a mount, and
// inspect is normally [Inspect].
func (p *Project) FindBinds(
	written func(service string, m mount.Mount) (relative, mayCreate bool),
	inspect func(source string, maySend bool, covered ...string) Local,
) bool {
	for i := range p.Services {
		s := &p.Services[i]
		for j, m := range mountsOf(s) {
			if m.Type != mount.TypeBind || !path.IsAbs(m.Source) || strings.Contains(m.Source, "{{") ||
				cluster.MountsDaemonSocket(s.TaskTemplate.ContainerSpec, m) || cluster.IsProjectMount(m) {
				continue
			}
			b := &bind{service: s, index: j, Mount: m}
			b.relative, b.mayCreate = written(s.Name, m)
			b.Source = path.Clean(m.Source)
			b.ofProject = b.relative || p.inside(b.Source)
			p.binds = append(p.binds, b)
			p.resolveBackupLabels(b)
		}
	}
	locals := make(map[string]Local)
	for _, b := range p.binds {
		if !b.ofProject {
			b.outside = inspect(b.Source, false).Kind
			continue
		}
		if _, ok := locals[b.Source]; !ok {
			locals[b.Source] = inspect(b.Source, true, p.Covered(b.Source)...)
		}
		b.local = locals[b.Source]
	}
	return len(p.binds) > 0
}

// Covered returns the paths in a source that no container sees, because other mounts cover them. They are relative.
func (p *Project) Covered(source string) (covered []string) {
	var hidden []string
	for _, b := range p.binds {
		if b.Source == source {
			hidden = append(hidden, b.covered()...)
		}
	}
	for _, h := range hidden {
		if !slices.ContainsFunc(p.binds, func(b *bind) bool {
			shares := b.Source == source || isBelow(b.Source, source) && !p.isWhole(source)
			covers := slices.ContainsFunc(b.covered(), func(c string) bool { return pathname.Within(h, c) })
			return shares && (pathname.Within(b.Source, h) || isBelow(h, b.Source) && !covers)
		}) {
			covered = append(covered, strings.TrimPrefix(h[len(source):], "/"))
		}
	}
	return covered
}

// covered returns the paths in the source at which the service has other mounts.
func (b *bind) covered() (paths []string) {
	for _, m := range mountsOf(b.service) {
		if target := path.Clean(m.Target); isBelow(target, b.Target) {
			paths = append(paths, path.Join(b.Source, target[len(b.Target):]))
		}
	}
	return paths
}

// Question returns the query to the nodes whose response [Project.Decide] needs.
func (p *Project) Question() api.SourcesRequest {
	q := api.SourcesRequest{Constraints: make(map[string][]string)}
	for _, b := range p.binds {
		q.Paths = append(q.Paths, b.Source)
		for _, dir := range hostdata.Enclosing(b.Source) {
			q.Volumes = append(q.Volumes, p.directoryVolumeName(dir))
		}
		for _, part := range p.parts(b.Source) {
			q.Volumes = append(q.Volumes, p.volumeName(part))
		}
		q.Volumes = append(q.Volumes, localVolumes(b.service)...)
		q.Constraints[b.service.Name] = constraintsOf(b.service)
		task := &b.service.TaskTemplate
		if nodenetwork.NodeOf(task) != nodenetwork.NodeOf(&p.deployed(b.service).TaskTemplate) {
			q.Constraints[b.service.Name+withoutBridge] = nodenetwork.WithoutPin(task)
		}
	}
	for _, old := range p.Deployed {
		q.Images = append(q.Images, cluster.StoredImages(&old.Spec.TaskTemplate)...)
		for _, h := range hostdata.Of(&old.Spec) {
			q.Volumes = append(q.Volumes, h.Volume)
		}
	}
	slices.Sort(q.Paths)
	slices.Sort(q.Volumes)
	q.Paths, q.Volumes = slices.Compact(q.Paths), slices.Compact(q.Volumes)
	return q
}

// deployed returns the spec that a service has now. It is empty for a new service.
func (p *Project) deployed(s *swarm.ServiceSpec) *swarm.ServiceSpec {
	old := p.Deployed[s.Name]
	return &old.Spec
}

// deployedMount returns the mount that the service has at the same target now. It is empty if there is none.
func (p *Project) deployedMount(b *bind) mount.Mount {
	m, _ := findMount(p.deployed(b.service), func(m mount.Mount) bool { return path.Clean(m.Target) == b.Target })
	return m
}

// writtenPath returns the path of its node that the service can write to at the same target now, "" if there is none.
func (p *Project) writtenPath(b *bind) string {
	switch old := p.deployedMount(b); {
	case old.ReadOnly:
		return ""
	case old.Type == mount.TypeBind && !cluster.IsProjectMount(old):
		return path.Clean(old.Source)
	default:
		return cluster.CreatedFolder(old)
	}
}

// deployedVolume returns a mount of a volume in the stack as it is now, that of the service if it has one.
func (p *Project) deployedVolume(s *swarm.ServiceSpec, name string) (m mount.Mount, ok bool) {
	if m, ok := findMount(p.deployed(s), isVolume(name)); ok {
		return m, true
	}
	first := ""
	for service, old := range p.Deployed {
		if theirs, has := findMount(&old.Spec, isVolume(name)); has && (!ok || service < first) {
			m, ok, first = theirs, true, service
		}
	}
	return m, ok
}

func findMount(s *swarm.ServiceSpec, matches func(mount.Mount) bool) (mount.Mount, bool) {
	if i := slices.IndexFunc(mountsOf(s), matches); i >= 0 {
		return mountsOf(s)[i], true
	}
	return mount.Mount{}, false
}

func isVolume(name string) func(mount.Mount) bool {
	return func(m mount.Mount) bool { return m.Type == mount.TypeVolume && m.Source == name }
}

func isBindOf(source string) func(mount.Mount) bool {
	return func(m mount.Mount) bool { return m.Type == mount.TypeBind && path.Clean(m.Source) == source }
}

func mountsOf(s *swarm.ServiceSpec) []mount.Mount {
	if c := s.TaskTemplate.ContainerSpec; c != nil {
		return c.Mounts
	}
	return nil
}

func constraintsOf(s *swarm.ServiceSpec) []string {
	if p := s.TaskTemplate.Placement; p != nil {
		return p.Constraints
	}
	return nil
}

// localVolumes returns the names of the volumes that tie a service's first replica to a node.
func localVolumes(spec *swarm.ServiceSpec) []string {
	s := &cluster.Service{}
	if s.Spec = *spec; !volumeplace.Stays(s) {
		return nil
	}
	return volumeplace.Names(volumeplace.Sample(s, 1), nil)
}

func isGlobal(s *swarm.ServiceSpec) bool { return s.Mode.Global != nil || s.Mode.GlobalJob != nil }

// replicas returns 1 for a job, and for a service that runs on every node.
func replicas(s *swarm.ServiceSpec) uint64 {
	if r := s.Mode.Replicated; r != nil && r.Replicas != nil {
		return *r.Replicas
	}
	return 1
}
