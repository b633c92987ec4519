package explain

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/base/statuscode"
	"github.com/miniswarm/miniswarm/internal/job/jobs"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/orchestrator"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file formats the text that "service explain" prints.

// compactText has a line for each task, and says where the next replica would go.
func (e *Explainer) compactText(svc *cluster.Service, s *Service) string {
	var b strings.Builder
	fmt.Fprintf(&b, "service %s (%s): %s\n", svc.Spec.Name, specs.ModeName(svc.Spec.Mode),
		humanize.Count(len(s.Tasks)+s.Omitted, "task"))
	e.writeJob(&b, svc)
	writeUpdate(&b, svc)
	writeEnded(&b, e.snap, svc)
	width := 0
	for i := range s.Tasks {
		width = max(width, len(e.shortName(&s.Tasks[i])))
	}
	for i := range s.Tasks {
		e.writeTaskLine(&b, &s.Tasks[i], width)
	}
	writeOmitted(&b, s)
	b.WriteString(s.Unevenness)
	writeWithout(&b, s)
	if !writeGroup(&b, svc) {
		writeNext(&b, s, volumeplace.Stays(svc))
	}
	return b.String()
}

// fullText has everything that is known of each task, with a table of all nodes.
func (e *Explainer) fullText(svc *cluster.Service, s *Service) string {
	var b strings.Builder
	if jobs.Is(svc.Spec.Mode) {
		e.writeJob(&b, svc)
		b.WriteByte('\n')
	}
	if writeUpdate(&b, svc) {
		b.WriteByte('\n')
	}
	writeEnded(&b, e.snap, svc)
	for i := range s.Tasks {
		text := s.Tasks[i].Text
		if s.Next != nil || i > 0 { // the tables are nearly the same for all tasks, so they are shown once
			text, _, _ = strings.Cut(text, "\n"+scheduledAgain)
		}
		b.WriteString(text)
		b.WriteByte('\n')
	}
	if s.Omitted > 0 {
		writeOmitted(&b, s)
		b.WriteByte('\n')
	}
	b.WriteString(s.Unevenness)
	writeWithout(&b, s)
	if !writeGroup(&b, svc) && s.Next != nil {
		if volumeplace.Stays(svc) {
			b.WriteString(staysText + "For an additional replica with a new, empty volume:\n")
		} else {
			b.WriteString("For the next replica:\n")
		}
		b.WriteString(indent(s.Next.Text()))
	}
	return b.String()
}

// writeGroup names the placement group of a service, which may be nil, and reports whether there is one.
func writeGroup(b *strings.Builder, svc *cluster.Service) bool {
	if svc == nil {
		return false
	}
	g, isMember := volumeplace.GroupOf(&svc.Spec)
	if isMember {
		fmt.Fprintf(b, "Replicas run on the node of their %s, however the nodes rank.\n", g)
	}
	return isMember
}

const staysText = "A replica that has a volume runs only on that volume's node.\n"

const scheduledAgain = "If this task were scheduled again:\n"

func writeOmitted(b *strings.Builder, s *Service) {
	switch {
	case s.Omitted == 0:
	case len(s.Tasks) == MaxTasks:
		fmt.Fprintf(b, "%s not shown, because --tasks shows at most %d\n",
			humanize.Count(s.Omitted, "more task"), MaxTasks)
		b.WriteString("Find a task with 'miniswarm service ps', then run 'miniswarm task explain' for it.\n")
	default:
		fmt.Fprintf(b, "%s not shown; use --tasks to show more\n", humanize.Count(s.Omitted, "more task"))
	}
}

// writeWithout writes the nodes that cannot run a task of a global service.
func writeWithout(b *strings.Builder, s *Service) {
	for _, n := range s.Without {
		fmt.Fprintf(b, "  not on %s: %s\n", n.Hostname, n.Lacks)
	}
}

// writeNext says where the next replica would go, and which nodes cannot run a task of the service.
func writeNext(b *strings.Builder, s *Service, stays bool) {
	switch d := s.Next; {
	case d == nil:
		return
	case len(d.Winners) == 0:
		fmt.Fprintf(b, "The next replica would have to wait: %s\n", d.Why)
	case stays:
		fmt.Fprintf(b, "%sAn additional replica with a new, empty volume would go to %s\n", staysText, nextNode(d))
	default:
		fmt.Fprintf(b, "The next replica would go to %s\n", nextNode(d))
	}
	writeUnsuitable(b, s.Next, "  ")
}

// maxUnsuitable is how many nodes the compact text names that cannot run a task.
const maxUnsuitable = 10

// writeUnsuitable says of the first nodes that cannot run the task why.
func writeUnsuitable(b *strings.Builder, d *scheduler.Decision, indent string) {
	n := 0
	for i := range d.Table {
		if row := &d.Table[i]; !row.Fits {
			if n++; n <= maxUnsuitable {
				fmt.Fprintf(b, "%snot on %s: %s\n", indent, cmp.Or(row.Hostname, row.NodeID), row.Lacks())
			}
		}
	}
	if n > maxUnsuitable {
		fmt.Fprintf(b, "%snot on %s; use --verbose to show all\n", indent, humanize.Count(n-maxUnsuitable, "more node"))
	}
}

// Unsuitable returns the nodes that cannot run a task, each with the reason: "vm1: needs 2 GiB of memory, 1 GiB free".
// The decision must have the table of all nodes.
func Unsuitable(d *scheduler.Decision) (nodes []string) {
	for i := range d.Table {
		if row := &d.Table[i]; !row.Fits {
			nodes = append(nodes, cmp.Or(row.Hostname, row.NodeID)+": "+row.Lacks())
		}
	}
	return nodes
}

// shortName returns the task's name as "service ps" shows it: web.1.
func (e *Explainer) shortName(t *Task) string {
	return t.Service + "." + e.snap.Task(t.Task.ID).SlotName()
}

func (e *Explainer) writeTaskLine(b *strings.Builder, shown *Task, width int) {
	t := e.snap.Task(shown.Task.ID)
	fmt.Fprintf(b, "  %-*s  ", width, e.shortName(shown))
	if t.NodeID == "" {
		fmt.Fprintf(b, "%s, waiting for a node: %s\n", t.Status.State, t.Status.Err)
		writeUnsuitable(b, &shown.Now, "    ")
	} else {
		b.WriteString(e.stateOnNode(t))
		// After a state such as "rejected", the reason for the node would read like the cause of the failure.
		if why := cmp.Or(t.Status.Err, e.whyThere(t, shown.Recorded)); why != "" {
			fmt.Fprintf(b, ": %s", why)
		}
		b.WriteByte('\n')
	}
	if role := handoverRole(e.snap, t); role != "" {
		fmt.Fprintf(b, "    %s\n", role)
	}
	if replaces := e.replacement(t, shown.Recorded); replaces != "" {
		fmt.Fprintf(b, "    %s\n", replaces)
	}
	if failed := e.earlierFailures(t); failed != "" {
		fmt.Fprintf(b, "    %s\n", failed)
	}
}

// whyThere says why the task is on its node, as far as the leader remembers.
func (e *Explainer) whyThere(t *cluster.Task, recorded []orchestrator.Decision) (why string) {
	inGroup := t.ServiceAnnotations.Labels[cluster.LabelPlacementGroup] != ""
	for i := range recorded {
		if d := &recorded[i]; d.Kind == orchestrator.Place && d.Placement != nil {
			why = besideOldTask(e.snap, t, Choice(d.Placement, t.NodeID, t.Spec.Placement))
		} else if d.Kind == orchestrator.Place && (len(t.Labels) > 0 || inGroup || e.boundVolume(t) != "") {
			why = d.Reason // a volume, a group or a rebalance left no choice
		}
	}
	return why
}

// boundVolume returns a volume that decides where the task's replica runs, "" if the scheduler does.
func (e *Explainer) boundVolume(t *cluster.Task) string {
	if s := e.snap.Service(t.Owner()); s == nil || !volumeplace.Pinned(e.snap, s) {
		return ""
	}
	return strings.Join(volumeplace.Names(t, e.snap.Node(t.NodeID)), ", ")
}

// taskText says what a task does, how it came about, and where it would go now.
func (e *Explainer) taskText(t *cluster.Task, shown *Task) string {
	var b strings.Builder
	e.writeState(&b, t)
	if role := handoverRole(e.snap, t); role != "" {
		fmt.Fprintf(&b, "This is %s.\n", role)
	}
	if failed := e.earlierFailures(t); failed != "" {
		fmt.Fprintf(&b, "%s\n", failed)
	}
	if len(shown.Recorded) == 0 {
		b.WriteString("The leader has no record of why this task was created: " +
			"it keeps only recent decisions, and none of an earlier leader.\n")
	} else {
		e.writeRecorded(&b, t, shown.Recorded)
	}
	if name := e.boundVolume(t); !writeGroup(&b, e.snap.Service(t.Owner())) && name != "" {
		fmt.Fprintf(&b, "It runs on the node that has its volume %s, however the nodes rank.\n", name)
	}
	b.WriteByte('\n')
	b.WriteString(scheduledAgain)
	b.WriteString(indent(shown.Now.Text()))
	if text := e.unevenness(e.snap.Service(t.ServiceID), shown.Recorded, &shown.Now); text != "" {
		b.WriteString("\n" + text)
	}
	return b.String()
}

// stateOnNode returns the task's state with its node, if it has one: "running on vm1".
func (e *Explainer) stateOnNode(t *cluster.Task) string {
	node := e.snap.NodeName(t.NodeID)
	switch {
	case t.NodeID == "":
		return string(t.Status.State)
	case t.Status.State == swarm.TaskStateAssigned:
		return "assigned to " + node
	}
	return fmt.Sprintf("%s on %s", t.Status.State, node)
}

// writeState says what the task is and does.
func (e *Explainer) writeState(b *strings.Builder, t *cluster.Task) {
	fmt.Fprintf(b, "task %s (%s.%s): %s", t.ID, t.ServiceAnnotations.Name, t.SlotName(), e.stateOnNode(t))
	if t.DesiredState != t.Status.State {
		fmt.Fprintf(b, ", desired state %s", t.DesiredState)
	}
	switch {
	case t.Status.Err != "":
		fmt.Fprintf(b, ": %s", t.Status.Err)
	case t.NodeID == "" && t.Status.Message != "":
		fmt.Fprintf(b, ": %s", t.Status.Message)
	}
	b.WriteByte('\n')
}

// writeRecorded writes the decisions about a task. A waiting task is decided on again with every change of the cluster:
// equal decisions in a row are written once, with their number.
func (e *Explainer) writeRecorded(b *strings.Builder, t *cluster.Task, ds []orchestrator.Decision) {
	first := 0 // of the equal decisions in a row
	for i := range ds {
		text := e.decisionText(&ds[i], t)
		if i+1 < len(ds) && e.decisionText(&ds[i+1], t) == text {
			continue
		}
		fmt.Fprintf(b, "  %s", text)
		if n := i + 1 - first; n > 1 {
			fmt.Fprintf(b, " (%d times", n)
			if p := ds[first].Placement; p != nil {
				fmt.Fprintf(b, " since %s", p.Time.UTC().Format(time.RFC3339))
			}
			b.WriteByte(')')
		}
		b.WriteByte('\n')
		first = i + 1
	}
}

func (e *Explainer) decisionText(d *orchestrator.Decision, t *cluster.Task) string {
	if d.Kind == orchestrator.Place && d.Placement != nil {
		if why := Choice(d.Placement, t.NodeID, t.Spec.Placement); why != "" {
			return fmt.Sprintf("scheduled on %s: %s", e.snap.NodeName(t.NodeID), besideOldTask(e.snap, t, why))
		}
		return fmt.Sprintf("scheduled on %s: %s", e.snap.NodeName(t.NodeID), d.Reason)
	}
	return fmt.Sprintf("%s: %s", cmp.Or(kindWords[d.Kind], string(d.Kind)), d.Reason)
}

// kindWords replace the kinds of decisions that only the orchestrator's authors would understand.
var kindWords = map[orchestrator.Kind]string{
	orchestrator.GiveUp: "not replaced", orchestrator.Release: "allowed to start", orchestrator.Place: "scheduled",
	orchestrator.Reject: "evicted", orchestrator.Forget: "removed from the history",
	orchestrator.ScaleDown: "told to stop",
}

// writeUpdate says that an update or a rollback is running or paused, and reports whether it wrote a line.
func writeUpdate(b *strings.Builder, svc *cluster.Service) bool {
	if svc.UpdateStatus == nil || jobs.Is(svc.Spec.Mode) {
		return false
	}
	var state string
	switch svc.UpdateStatus.State {
	case swarm.UpdateStateUpdating:
		state = "An update is replacing the tasks"
	case swarm.UpdateStateRollbackStarted:
		state = "A rollback is replacing the tasks"
	case swarm.UpdateStatePaused, swarm.UpdateStateRollbackPaused:
		state = "No more tasks are updated until you run 'miniswarm service update " + svc.Spec.Name + "'"
		if svc.UpdateStatus.State == swarm.UpdateStatePaused {
			state += " or roll back"
		}
	default:
		return false
	}
	if message := svc.UpdateStatus.Message; message != "" && !statuscode.InProgress.In(message) {
		state += ": " + message
	}
	fmt.Fprintln(b, state)
	return true
}

// writeJob says how far a job has come, and which of its tasks have failed for good.
func (e *Explainer) writeJob(b *strings.Builder, svc *cluster.Service) {
	if !jobs.Is(svc.Spec.Mode) {
		return
	}
	if svc.Spec.Labels[cluster.LabelSchedule] != "" && svc.JobStatus.LastExecution.IsZero() {
		fmt.Fprintf(b, "The job waits for its schedule; see 'miniswarm service runs %s'.\n", svc.Spec.Name)
		return
	}
	var completed, active int
	var failed []*cluster.Task
	for _, s := range jobs.Slots(e.snap, svc) {
		switch {
		case s.Completed:
			completed++
		case s.Failed():
			failed = append(failed, s.Newest)
		case s.Active != nil:
			active++
		}
	}
	run := svc.JobStatus
	fmt.Fprintf(b, "job iteration %d, started %s: ", run.JobIteration.Index, run.LastExecution.Format(time.RFC3339))
	total := svc.Spec.Mode.ReplicatedJob
	if total != nil {
		fmt.Fprintf(b, "%d of %d completed", completed, *total.TotalCompletions)
	} else {
		fmt.Fprintf(b, "completed on %s", humanize.Count(completed, "node"))
	}
	if len(failed) > 0 {
		fmt.Fprintf(b, ", %d failed", len(failed))
	}
	fmt.Fprintf(b, ", %d in progress", active)
	if total != nil {
		fmt.Fprintf(b, " (at most %d at a time)", *total.MaxConcurrent)
	}
	b.WriteByte('\n')
	for i, t := range failed {
		if i == DefaultTasks {
			fmt.Fprintf(b, "and %d more that failed\n", len(failed)-i)
			break
		}
		e.writeState(b, t)
	}
}

func indent(text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		if strings.TrimSpace(line) != "" {
			b.WriteString("  ")
		}
		b.WriteString(line)
	}
	return b.String()
}
