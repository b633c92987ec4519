package top

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/dockercli"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/errortext"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/orchestrator"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file renders the screen of "miniswarm top". A frame is the cluster's state at one moment, with the changes that
// led to it. Each service has a letter, and a mark is the character that shows one task in its node's row.

const (
	// topRecent is how many lines of the timeline top keeps.
	topRecent = 10
	// topRow has the columns of a node. topRowWidth is their width without the name and the tasks.
	topRow      = "%s %-9s %-11s %-11s %10s %5s %s"
	topRowWidth = 52
	// topKey explains the table of nodes.
	topKey = "(bars: used; reserved: CPUs, memory; letters: tasks; * leader, + manager)"
)

// clusterView is the state that "miniswarm top" displays.
type clusterView struct {
	frame  simulate.Frame
	usage  clusterUsage
	recent []string
	// lost says why the frame may be out of date, nil while frames arrive.
	lost error
}

func (v *clusterView) observe(f simulate.Frame) {
	v.frame = f
	for _, l := range f.Lines() {
		v.recent = append(v.recent, f.Time.Local().Format(time.TimeOnly)+" "+l.Text)
	}
	v.recent = v.recent[max(0, len(v.recent)-topRecent):]
}

// text renders the view for a screen of that size.
func (v *clusterView) text(now time.Time, width, height int) string {
	snap := v.frame.Snapshot
	nodes := scheduler.Usage(snap)
	// The oldest service is A, so that a new service changes no letter.
	services := slices.SortedStableFunc(snap.Services(), func(a, b *cluster.Service) int {
		return a.CreatedAt.Compare(b.CreatedAt)
	})
	letters := make(map[string]byte)
	for i, s := range services {
		letters[s.ID] = byte('A' + i%26)
	}
	head := fmt.Sprintf("%s  %s, %s, leader %s, strategy %s", now.Local().Format(time.TimeOnly),
		humanize.Count(len(nodes), "node"), humanize.Count(len(services), "service"), cmp.Or(v.frame.Leader(), "none"),
		scheduler.StrategyOf(snap.Cluster()))
	if v.lost != nil {
		head = "OUT OF DATE: " + errortext.FirstLine(v.lost)
	}
	wrong := []string{"No problems."}
	if found := v.problems(now); len(found) > 0 {
		wrong = []string{"PROBLEMS ('miniswarm doctor' says what to do)"}
		for _, p := range found {
			wrong = append(wrong, fillLines(strings.Fields(cutMiddle(p.Says, 7*width/4)), " ", "  ", width)...)
		}
	}
	if v.usage.err != nil {
		wrong = append(wrong, fillLines(strings.Fields(v.usage.whyUnknown()), " ", "  ", width)...)
	}
	below := slices.Concat([]string{topKey, ""}, firstLines(v.legend(services, letters, width), height/6),
		[]string{""}, firstLines(wrong, height/3))
	lines := slices.Concat([]string{head, ""}, v.nodeRows(nodes, letters, width, max(1, height-len(below)-3)), below)
	if rowsLeft := min(height-len(lines)-2, len(v.recent)); rowsLeft > 0 {
		lines = slices.Concat(lines, []string{"", "RECENT"}, v.recent[len(v.recent)-rowsLeft:])
	}
	var b strings.Builder
	for _, line := range lines {
		b.WriteString(screen.Cut(strings.TrimRight(line, " "), width) + "\n")
	}
	return b.String()
}

// cutMiddle shortens a text to about that many characters. It keeps the end, where an engine's error has its cause.
func cutMiddle(text string, most int) string {
	r := []rune(text)
	if len(r) <= most {
		return text
	}
	return string(r[:most/3]) + "..." + string(r[len(r)-2*most/3:])
}

func firstLines(lines []string, most int) []string {
	if most = max(most, 2); len(lines) <= most {
		return lines
	}
	more := fmt.Sprintf("... %d more lines; 'miniswarm top --once' shows them", len(lines)-most+1)
	return append(lines[:most-1], more)
}

// fillLines joins items into lines of a width. The lines after the first begin with indent.
func fillLines(items []string, separator, indent string, width int) (lines []string) {
	for _, item := range items {
		switch last := len(lines) - 1; {
		case last < 0:
			lines = append(lines, item)
		case len(lines[last])+len(separator)+len(item) <= width:
			lines[last] += separator + item
		default:
			lines = append(lines, indent+item)
		}
	}
	return lines
}

// legend returns each service with its letter, its running tasks and its wanted ones.
func (v *clusterView) legend(services []*cluster.Service, letters map[string]byte, width int) []string {
	if len(services) == 0 {
		return []string{"There are no services."}
	}
	var items []string
	for _, s := range services {
		running, wanted := 0, uint64(0)
		for t := range v.frame.Snapshot.TasksOfService(s.ID) {
			if v.frame.Serves(t) {
				running++
			}
			if t.Wanted() && !cluster.Terminal(t.Status.State) {
				wanted++
			}
		}
		if r := s.Spec.Mode.Replicated; r != nil && r.Replicas != nil {
			wanted = *r.Replicas
		}
		item := fmt.Sprintf("%c %s %d/%d", letters[s.ID], s.Spec.Name, running, wanted)
		if done := len(orchestrator.EndedReplicas(v.frame.Snapshot, s).Done); done > 0 {
			item += fmt.Sprintf(" (%d complete)", done)
		}
		if u := s.UpdateStatus; u != nil && u.State != swarm.UpdateStateCompleted {
			item += " (" + strings.ReplaceAll(string(u.State), "_", " ") + ")"
		}
		items = append(items, item)
	}
	return fillLines(items, "   ", "", width)
}

// nodeRows returns a header and at most that many rows, each for a node or a group of nodes.
func (v *clusterView) nodeRows(nodes []scheduler.NodeUsage, letters map[string]byte, width, most int) []string {
	groups := slices.Collect(slices.Chunk(nodes, max(0, len(nodes)-1)/most+1))
	names, nameWidth := make([]string, len(groups)), len("NODE")
	for i, g := range groups {
		names[i] = v.groupName(g)
		nameWidth = max(nameWidth, min(len(names[i]), width/4))
	}
	rows := []string{
		fmt.Sprintf(topRow, screen.Fit("NODE", nameWidth), "STATE", "CPUS", "MEMORY", "RESERVED", "TASKS", ""),
	}
	for i, g := range groups {
		var total, reserved scheduler.Resources
		var marks []byte
		states := make(map[string]int)
		for _, u := range g {
			total.NanoCPUs += u.Total.NanoCPUs
			total.MemoryBytes += u.Total.MemoryBytes
			reserved.NanoCPUs += u.Reserved.NanoCPUs
			reserved.MemoryBytes += u.Reserved.MemoryBytes
			marks = v.appendMarks(marks, &u, letters)
			states[dockercli.NodeState(&u)]++
		}
		state := dockercli.NodeState(&g[0])
		for _, worse := range []string{"pause", "drain", "unknown", "no engine", "down"} {
			if states[worse] > 0 && len(g) > 1 {
				state = fmt.Sprint(states[worse], " ", worse)
			}
		}
		cpus, memory := v.usage.shares(g)
		rows = append(rows, fmt.Sprintf(topRow, screen.Fit(names[i], nameWidth), state,
			shareBar(cpus), shareBar(memory),
			sharePercent(reserved.NanoCPUs, total.NanoCPUs)+sharePercent(reserved.MemoryBytes, total.MemoryBytes),
			fmt.Sprint(len(marks)), fitMarks(marks, width-nameWidth-topRowWidth)))
	}
	return rows
}

func (v *clusterView) groupName(g []scheduler.NodeUsage) string {
	name := cmp.Or(g[0].Hostname, g[0].NodeID)
	switch i := slices.IndexFunc(v.frame.Managers, func(m simulate.Manager) bool { return m.NodeID == g[0].NodeID }); {
	case len(g) > 1:
		return name + ".." + g[len(g)-1].Hostname
	case i < 0:
		return name
	case v.frame.Managers[i].Leader:
		return name + " *"
	}
	return name + " +"
}

// appendMarks appends a character for each task of a node.
func (v *clusterView) appendMarks(marks []byte, u *scheduler.NodeUsage, letters map[string]byte) []byte {
	for t := range v.frame.Snapshot.TasksOfNode(u.NodeID) {
		switch letter, known := letters[t.ServiceID]; {
		case !t.Live() || t.Attachment():
		case u.State != string(swarm.NodeStateReady) && u.State != string(swarm.NodeStateDisconnected):
			marks = append(marks, '?')
		case !t.Wanted() || !known:
			marks = append(marks, '.')
		case t.Running():
			marks = append(marks, letter)
		default:
			marks = append(marks, letter-'A'+'a')
		}
	}
	return marks
}

// fitMarks returns the marks in order, or if they do not fit, each with its number: "A120 B4".
func fitMarks(marks []byte, width int) string {
	slices.Sort(marks)
	all := string(marks)
	if len(all) <= width {
		return all
	}
	var counts []string
	for _, m := range slices.Compact(marks) {
		counts = append(counts, fmt.Sprintf("%c%d", m, strings.Count(all, string(rune(m)))))
	}
	return strings.Join(counts, " ")
}

func sharePercent(part, total int64) string {
	if total <= 0 {
		return ""
	}
	return fmt.Sprintf("%4.0f%%", 100*float64(part)/float64(total))
}

func shareBar(used usage.Value) string {
	const cells = 6
	share, known := used.Get()
	if !known {
		return "unknown"
	}
	filled := max(0, min(cells, int(share*cells+0.5)))
	return fmt.Sprintf("%s%s%4.0f%%", strings.Repeat("#", filled), strings.Repeat("-", cells-filled), 100*share)
}

// problems returns the leader's list, or without one what the frame shows.
func (v *clusterView) problems(now time.Time) []problems.Finding {
	if v.usage.listed {
		return v.usage.problems
	}
	return problems.Stored(v.frame.Snapshot, v.frame.Managers, now)
}
