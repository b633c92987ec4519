package cluster

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/swarm"
)

// This file defines the versions of a service, and the names that every command and the web UI give them. Nothing of
// it is stored.

// VersionRole says what a version is to the update that is under way or paused.
type VersionRole string

// The roles. The version of the service's present spec is new, or in a rollback restored.
const (
	VersionNew      VersionRole = "new"
	VersionOld      VersionRole = "old"
	VersionRestored VersionRole = "restored"
	VersionRejected VersionRole = "rejected"
)

// VersionName names a version of a service.
type VersionName struct {
	// Name is "v" and the lowest SpecVersion of the version's tasks, including those that have ended. A digest of the
	// spec would not do: recordings and keys see masked specs, and it would let them test guesses of a password.
	Name string
	Role VersionRole
}

// String returns a text such as "v57 (new)".
func (n VersionName) String() string { return n.Name + " (" + string(n.Role) + ")" }

// ServiceVersion is a group of a service's tasks that run the same, by the rule of updates ([Task.Differs]). So
// scaling, or a change of the placement, makes no new version, although it changes the service's SpecVersion.
type ServiceVersion struct {
	VersionName
	// Active is set if a task of it runs or is about to. Running counts those that run, also while they drain.
	Active  bool
	Running int
	// Tasks has the ids of all its tasks.
	Tasks []string

	number uint64
	// service is the service as it would be with this version.
	service *Service
}

// Versions returns the versions of a service's tasks: that of its present spec, and then the others, the latest first.
// It returns nil unless at least two of them are active.
func (s *Snapshot) Versions(svc *Service) []*ServiceVersion {
	present, others := VersionNew, VersionOld
	if u := svc.UpdateStatus; u != nil && strings.HasPrefix(string(u.State), "rollback") {
		present, others = VersionRestored, VersionRejected
	}
	versions := []*ServiceVersion{
		{VersionName: VersionName{Role: present}, number: svc.SpecVersion.Index, service: svc},
	}
	known := map[swarm.Version]*ServiceVersion{svc.SpecVersion: versions[0]}
	active := 0
	for t := range s.TasksOfService(svc.ID) {
		v := known[t.SpecVersion]
		if v == nil {
			i := slices.IndexFunc(versions, func(v *ServiceVersion) bool { return v.includes(t) })
			if i < 0 {
				i, versions = len(versions), append(versions, versionOf(t, others))
			}
			v, known[t.SpecVersion] = versions[i], versions[i]
		}
		v.number, v.Tasks = min(v.number, t.SpecVersion.Index), append(v.Tasks, t.ID)
		// A task that was replaced because its node is gone may be called running for ever.
		node := s.Node(t.NodeID)
		runs := t.Status.State == swarm.TaskStateRunning && node != nil && !node.Failed()
		if runs {
			v.Running++
		}
		if coming := t.Wanted() && !Terminal(t.Status.State); !v.Active && (runs || coming) {
			v.Active = true
			active++
		}
	}
	if active < 2 {
		return nil
	}
	slices.SortFunc(versions[1:], func(a, b *ServiceVersion) int { return cmp.Compare(b.number, a.number) })
	for _, v := range versions {
		v.Name = "v" + strconv.FormatUint(v.number, 10)
	}
	return versions
}

// versionOf returns the version of a task, as yet without any tasks.
func versionOf(t *Task, role VersionRole) *ServiceVersion {
	svc := &Service{}
	if svc.Spec.TaskTemplate = t.Spec; t.Endpoint != nil {
		svc.Spec.EndpointSpec = &t.Endpoint.Spec
	}
	return &ServiceVersion{VersionName: VersionName{Role: role}, number: t.SpecVersion.Index, service: svc}
}

func (v *ServiceVersion) includes(t *Task) bool {
	different, _ := t.Differs(v.service)
	return !different
}

// VersionsByTask returns the name of each task's version, by the task's id.
func VersionsByTask(versions []*ServiceVersion) map[string]VersionName {
	names := map[string]VersionName{}
	for _, v := range versions {
		for _, id := range v.Tasks {
			names[id] = v.VersionName
		}
	}
	return names
}
