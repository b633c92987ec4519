// Package servicetable computes the table that "stack deploy" prints: where each service runs, how it was checked, and
// what becomes of its data. It decides nothing itself, but asks the packages that do. The leader evaluates it on the
// cluster after a rollout, and on the simulated cluster of a dry run.
package servicetable

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/objects"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/rollout/readiness"
	"github.com/miniswarm/miniswarm/internal/settings"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
)

// maxNodes is how many nodes a cell names. More are only counted.
const maxNodes = 3

// The notes follow the names of one or more services.
const (
	optOut    = " deploy.labels:\n    " + cluster.LabelStayWithVolumes + `: "false"`
	waitsNote = "will wait for a failed node once data is written. If that is only a cache, add to" + optOut
	groupNote = "kept on one node (%s). To let one start elsewhere, without its data, add to its" + optOut
	copyNote  = "can write to a copy of your files. Add :ro to each such mount that is only read."
	initNote  = "exited with code 0, and will not be restarted. For a long-running service, set 'restart: always'."
)

// Of returns the rows of a stack's services, by name. responding has published ports that have just passed a probe.
func Of(snap *cluster.Snapshot, stack string, responding ...cluster.Domain) []api.ServiceRow {
	return rows(snap, snap, stack, responding...)
}

// rows takes the tasks that actual lacks for simulated ones.
func rows(snap, actual *cluster.Snapshot, stack string, responding ...cluster.Domain) (table []api.ServiceRow) {
	var services []*cluster.Service
	for svc := range snap.Services() {
		if svc.Spec.Labels[cluster.LabelStack] == stack && svc.Spec.TaskTemplate.ContainerSpec != nil {
			services = append(services, svc)
		}
	}
	slices.SortFunc(services, func(a, b *cluster.Service) int { return strings.Compare(a.Spec.Name, b.Spec.Name) })
	for _, svc := range services {
		s := service{Service: svc, snap: snap, stack: services, tasks: currentTasks(snap, svc)}
		for _, t := range s.tasks {
			s.nodes = append(s.nodes, snap.NodeName(t.NodeID))
		}
		s.nodes = slices.Compact(slices.Sorted(slices.Values(s.nodes)))
		isActual := func(t *cluster.Task) bool { return actual.Task(t.ID) != nil }
		s.isSimulated = snap != actual && !slices.ContainsFunc(s.tasks, isActual)
		s.hasHTTPPort = slices.ContainsFunc(readiness.HTTPPorts(&svc.Spec), func(d cluster.Domain) bool {
			return slices.Contains(responding, d) || readiness.LastGoodStatus(actual, svc, d) != 0
		})
		table = append(table, s.row())
	}
	return table
}

// service has what a row is made of.
type service struct {
	*cluster.Service
	snap  *cluster.Snapshot
	stack []*cluster.Service
	tasks []*cluster.Task
	nodes []string
	// isSimulated is set in a dry run if no container of this version has run, so that its image is unknown.
	isSimulated bool
	// hasHTTPPort is set if a published port is known to respond to probes.
	hasHTTPPort bool
}

// currentTasks returns the tasks that run, or else those that have completed. A scheduled job's runs are not a part of
// a deployment.
func currentTasks(snap *cluster.Snapshot, svc *cluster.Service) (live []*cluster.Task) {
	var completed []*cluster.Task
	for t := range snap.TasksOfService(svc.ID) {
		switch {
		case t.NodeID == "", svc.Spec.Labels[cluster.LabelSchedule] != "":
		case t.Wanted() && !cluster.Terminal(t.Status.State):
			live = append(live, t)
		case t.Status.State == swarm.TaskStateComplete && objects.IsUpToDate(snap, svc, t):
			completed = append(completed, t)
		}
	}
	if len(live) == 0 {
		return completed
	}
	return live
}

func (s service) row() api.ServiceRow {
	row := api.ServiceRow{Service: s.Spec.Name, Nodes: cmp.Or(strings.Join(s.nodes, ", "), "-"), CheckedBy: s.checkedBy()}
	if len(s.nodes) > maxNodes {
		row.Nodes = humanize.Count(len(s.nodes), "node")
	}
	row.Data, row.Notes = s.data()
	if g, isMember := volumeplace.GroupOf(&s.Spec); isMember && s.replicasIn(g) > 1 {
		row.Notes = append(row.Notes, fmt.Sprintf(groupNote, g.Reason))
	}
	if slices.ContainsFunc(s.tasks, outcome.FinishedInit) {
		row.Notes = append(row.Notes, initNote)
	}
	if s.isSimulated && len(row.Data) == 0 {
		row.Data = []string{"none declared"}
	}
	return row
}

func (s service) replicasIn(g volumeplace.Group) (n int) {
	for _, peer := range s.stack {
		if other, _ := volumeplace.GroupOf(&peer.Spec); other.GroupID == g.GroupID {
			n += volumeplace.Concurrency(&peer.Spec)
		}
	}
	return n
}

// checkedBy names the evidence that the service works.
func (s service) checkedBy() string {
	passed := func(cause cluster.Cause) bool {
		return slices.ContainsFunc(s.tasks, func(t *cluster.Task) bool { return statuscode.CauseOf(t) == cause })
	}
	hasDomain := cluster.HasDomain(s.Spec.Labels)
	isProbed := (hasDomain || s.hasHTTPPort) && settings.ReadyTimeoutOf(s.Spec.Labels) > 0
	hasHealthCheck := outcome.HasHealthCheck(&s.Spec.TaskTemplate)
	passedImageCheck := !hasDomain && passed(cluster.CauseChecked) // a domain's response has the same cause
	// Only updates wait for unpublished ports. Counting those would change the cell of an unchanged file.
	awaitsPorts := outcome.HasPortOrDomain(&s.Spec)
	willExit := s.isSimulated && outcome.IsMigration(s.snap, s.Service)
	switch {
	case len(s.tasks) == 0:
		return "-"
	case willExit, s.tasks[0].Status.State == swarm.TaskStateComplete:
		return "exit code"
	case isProbed && (hasHealthCheck || passedImageCheck):
		return "health check, HTTP status"
	case isProbed:
		return "HTTP status"
	case hasHealthCheck:
		return "health check"
	case s.isSimulated:
		return "unknown"
	case passed(cluster.CauseChecked):
		return "health check"
	case awaitsPorts && passed(cluster.CauseListening):
		return "open port only"
	}
	return "staying up"
}
