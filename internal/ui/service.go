package ui

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-units"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/image/imageref"
	"github.com/miniswarm/miniswarm/internal/network/domain"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/volume/volumelist"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// This file builds the web UI's summary and details of a service at a moment, which is one step of the timeline. A task
// is wanted until it is told to stop.

// maxFailures is how many failed tasks the details of a service list.
const maxFailures = 3

type serviceView struct {
	ID      string `json:"id"`
	Name    string `json:"name"`
	Color   int    `json:"color"`
	Image   string `json:"image"`
	Mode    string `json:"mode"`
	Wanted  int    `json:"wanted"`
	Running int    `json:"running"` // also the completed tasks of a job's run, and those that are done
	Done    int    `json:"done"`    // tasks that have done their work, as a migration has
	Updated int    `json:"updated"`
	Update  string `json:"update"`
	// Problem says why replicas are missing.
	Problem string `json:"problem"`
}

type serviceDetails struct {
	Kind          string      `json:"kind"`
	Service       serviceView `json:"service"`
	UpdateMessage string      `json:"updateMessage"`
	Facts         [][2]string `json:"facts"`
	Tasks         []taskRow   `json:"tasks,omitempty"`
	MoreTasks     int         `json:"moreTasks"`
	Failures      []taskRow   `json:"failures,omitempty"`
	Volumes       volumesView `json:"volumes"`
}

func (m *moment) serviceView(s *cluster.Service) serviceView {
	v := serviceView{ID: s.ID, Name: s.Spec.Name, Color: m.source.color(s.ID), Image: imageOf(s)}
	switch {
	case s.HasCanary() && !outcome.IsUpdating(s.Service) && !outcome.IsPaused(s.UpdateStatus):
		v.Update = "canary"
	case s.UpdateStatus != nil:
		v.Update = strings.ReplaceAll(string(s.UpdateStatus.State), "_", " ")
	}
	for t := range m.snap.TasksOfService(s.ID) {
		job := s.JobStatus != nil && t.JobIteration != nil
		if job && *t.JobIteration != s.JobStatus.JobIteration {
			continue
		}
		completed := job && t.Status.State == swarm.TaskStateComplete
		if t.Wanted() || completed {
			v.Wanted++
		}
		switch state := m.taskState(t); {
		case state == "running" || completed:
			v.Running++
			if !outdated(s, t) {
				v.Updated++
			}
		case v.Problem != "" || t.Status.Err == "":
		case state == "waiting" || state == "starting":
			v.Problem = waitText(simulate.TaskName(m.snap, t), t.Status.Err)
		case state == "failed" && m.onMap(t):
			v.Problem = simulate.TaskName(m.snap, t) + " failed: " + t.Status.Err
		}
	}
	v.addEnded(m.snap, s)
	var wanted *uint64
	switch mode := s.Spec.Mode; {
	case mode.Replicated != nil:
		v.Mode, wanted = "replicated", mode.Replicated.Replicas
	case mode.ReplicatedJob != nil:
		v.Mode, wanted = "replicated job", mode.ReplicatedJob.TotalCompletions
	case mode.GlobalJob != nil:
		v.Mode = "global job"
	default:
		v.Mode = "global"
	}
	if wanted != nil {
		v.Wanted = int(*wanted)
	}
	if v.Problem == "" && strings.HasSuffix(v.Update, "paused") {
		v.Problem = s.UpdateStatus.Message
	}
	return v
}

// addEnded counts the replicas that have ended for good.
func (v *serviceView) addEnded(snap *cluster.Snapshot, s *cluster.Service) {
	ended := orchestrator.EndedReplicas(snap, s)
	for _, t := range slices.Concat(ended.Done, ended.GivenUp) {
		if !t.Wanted() {
			v.Wanted++
		}
	}
	for _, t := range ended.Done {
		v.Done++
		v.Running++
		if !outdated(s, t) {
			v.Updated++
		}
	}
	if len(ended.GivenUp) > 0 {
		t := ended.GivenUp[0]
		v.Problem = simulate.TaskName(snap, t) + " is no longer restarted: " + orchestrator.WhyGivenUp(t)
	}
}

// waitText says why a task waits. Some reasons begin with that word themselves.
func waitText(task, reason string) string {
	if statuscode.WaitsForVolume.In(reason) {
		return task + " " + reason
	}
	return task + " waits: " + reason
}

// imageOf returns the image of a service without its digest, if it also has a tag.
func imageOf(s *cluster.Service) string {
	container := s.Spec.TaskTemplate.ContainerSpec
	if container == nil {
		return ""
	}
	if name, tag := imageref.Split(container.Image); tag != "" {
		return name + ":" + tag
	}
	return container.Image
}

// outdated reports whether a task differs from what its service wants. The version alone does not tell, because
// scaling changes it, too.
func outdated(s *cluster.Service, t *cluster.Task) bool {
	if s == nil || s.SpecVersion == t.SpecVersion {
		return false
	}
	different, _ := t.Differs(s)
	return different
}

func (m *moment) serviceDetails(id string) any {
	s := m.snap.Service(id)
	if s == nil {
		return absent
	}
	d := serviceDetails{Kind: "service", Service: m.serviceView(s), Facts: factsOf(s)}
	if status := specs.ShownUpdateStatus(s); status != nil {
		d.UpdateMessage = status.Message
	}
	d.Volumes = volumesOf(m.volumes(), func(e volumelist.Entry) bool {
		return slices.ContainsFunc(e.Services, func(user volumelist.Service) bool { return user.ID == id })
	})
	versions := cluster.VersionsByTask(m.snap.Versions(s))
	var failures []*cluster.Task
	for t := range m.snap.TasksOfService(id) {
		switch {
		case failed(t):
			failures = append(failures, t)
		case !t.Wanted() && !m.onMap(t):
		case len(d.Tasks) < maxRows:
			row := m.taskRow(t)
			if name, several := versions[t.ID]; several {
				row.Version = name.String()
			}
			d.Tasks = append(d.Tasks, row)
		default:
			d.MoreTasks++
		}
	}
	for t := range m.snap.OneOffs(id) {
		d.Tasks = append(d.Tasks, m.taskRow(t))
	}
	slices.SortStableFunc(failures, func(a, b *cluster.Task) int { return b.UpdatedAt.Compare(a.UpdatedAt) })
	failures = slices.CompactFunc(failures, func(a, b *cluster.Task) bool {
		return a.NodeID == b.NodeID && a.Status.Err == b.Status.Err
	})
	for _, t := range failures[:min(len(failures), maxFailures)] {
		d.Failures = append(d.Failures, m.taskRow(t))
	}
	return d
}

// factsOf returns the parts of a spec that matter for placing and updating, as pairs of name and value.
func factsOf(s *cluster.Service) [][2]string {
	var facts [][2]string
	add := func(name, format string, args ...any) {
		facts = append(facts, [2]string{name, fmt.Sprintf(format, args...)})
	}
	add("Image", "%s", imageOf(s))
	if r := s.Spec.TaskTemplate.Resources; r != nil && r.Reservations != nil {
		add("Reserves", "%g CPU, %s", float64(r.Reservations.NanoCPUs)/1e9,
			units.BytesSize(float64(r.Reservations.MemoryBytes)))
	}
	if p := s.Spec.TaskTemplate.Placement; p != nil {
		for _, constraint := range p.Constraints {
			add("Constraint", "%s", constraint)
		}
		for _, preference := range p.Preferences {
			if preference.Spread != nil {
				add("Spread over", "%s", preference.Spread.SpreadDescriptor)
			}
		}
		if p.MaxReplicas > 0 {
			add("Tasks per node", "at most %d", p.MaxReplicas)
		}
	}
	if u := s.Spec.UpdateConfig; u != nil && u.Parallelism > 0 {
		add("Updates", "%d at a time, %s", u.Parallelism, cmp.Or(u.Order, swarm.UpdateOrderStopFirst))
	}
	for _, d := range domain.Of(&s.Spec) {
		if d.Port == 0 {
			add("Domain", "%s → the image's port", domain.Address(d))
		} else {
			add("Domain", "%s → %d", domain.Address(d), d.Port)
		}
	}
	if len(s.Endpoint.Ports) == 0 {
		add("Port", "none is published")
	}
	for _, port := range s.Endpoint.Ports {
		published := fmt.Sprint(port.PublishedPort)
		if addr := cluster.HostAddress(port); addr.IsValid() {
			published = netip.AddrPortFrom(addr, uint16(port.PublishedPort)).String()
		}
		add("Port", "%s → %d/%s", published, port.TargetPort, cluster.Transport(port))
	}
	if settings.Balance.Text(s.Spec.Labels) == "source" {
		add("Connections", "sticky sessions by client IP")
	}
	for _, key := range slices.Sorted(maps.Keys(s.Spec.Labels)) {
		add("Label", "%s=%s", key, s.Spec.Labels[key])
	}
	return facts
}
