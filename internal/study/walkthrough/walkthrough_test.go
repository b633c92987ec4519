package walkthrough

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/miniswarm/miniswarm/internal/simulate"
)

func run(t *testing.T, l Lesson) []Step {
	t.Helper()
	steps, err := l.Run()
	if err != nil {
		t.Fatal(err)
	}
	return steps
}

func TestEveryStepHasATextAndASource(t *testing.T) {
	for _, l := range All {
		for _, step := range run(t, l) {
			if info, err := os.Stat("../../../" + step.Source); err != nil || info.IsDir() || step.Text == "" {
				t.Errorf("%s, %q: the text is %q, and the source %q: %v", l.ID, step.Title, step.Text, step.Source, err)
			}
		}
	}
}

// summarize returns a line for each step: its title, and what describe says of each node.
func summarize(steps []Step, describe func(step Step, node string) string) (lines []string) {
	for _, step := range steps {
		var nodes []string
		for n := range step.Frame.Snapshot.Nodes() {
			nodes = append(nodes, describe(step, n.Description.Hostname))
		}
		lines = append(lines, step.Title+": "+strings.Join(nodes, " | "))
	}
	return lines
}

// The texts are written by hand, and name nodes and numbers. If a decision changes here, read them again.
func TestScaling(t *testing.T) {
	steps := run(t, scaleLesson)
	// For each node: its running tasks of all its tasks, and the items of its note that have taken effect of all items.
	got := summarize(steps, func(step Step, node string) string {
		running, all := 0, 0
		for task := range step.Frame.Snapshot.Tasks() {
			if task.NodeID != "" && simulate.NodeName(step.Frame.Snapshot, task.NodeID) == node {
				if all++; task.Running() {
					running++
				}
			}
		}
		items := step.Notes[node].Items
		effective := slices.DeleteFunc(slices.Clone(items), func(i Item) bool { return i.Pending })
		return fmt.Sprintf("%d/%d %d/%d", running, all, len(effective), len(items))
	})
	want := []string{
		"Managers keep the cluster's state in a log: 2/2 1/1 | 1/1 1/1 | 1/1 1/1",
		"A leader that is cut off cannot commit: 2/2 1/2 | 1/1 1/1 | 1/1 1/1",
		"The majority elects a new leader: 2/2 1/2 | 1/1 1/2 | 1/1 1/1",
		"Two of three: the entry is committed: 2/2 1/2 | 1/1 2/2 | 1/1 2/2",
		"The higher term wins: 2/2 2/2 | 1/1 2/2 | 1/1 2/2",
		"The orchestrator adds 8 tasks: 2/2 0/0 | 1/1 0/0 | 1/1 0/0",
		"The scheduler ranks the nodes once: 2/2 0/0 | 1/1 0/0 | 1/1 0/0",
		"prime.5 goes to node2: 2/2 0/0 | 1/2 0/0 | 1/1 0/0",
		"prime.6 goes to node3: 2/2 0/0 | 1/2 0/0 | 1/2 0/0",
		"prime.7 goes to node3: 2/2 0/0 | 1/2 0/0 | 1/3 0/0",
		"prime.8 goes to node1: 2/3 0/0 | 1/2 0/0 | 1/3 0/0",
		"prime.9 goes to node2: 2/3 0/0 | 1/3 0/0 | 1/3 0/0",
		"prime.10 goes to node3: 2/3 0/0 | 1/3 0/0 | 1/4 0/0",
		"prime.11 goes to node1: 2/4 0/0 | 1/3 0/0 | 1/4 0/0",
		"prime.12 goes to node2: 2/4 0/0 | 1/4 0/0 | 1/4 0/0",
		"Each agent learns of its tasks: 2/4 0/2 | 1/4 0/3 | 1/4 0/3",
		"From assigned to accepted: 2/4 0/2 | 1/4 0/3 | 1/4 0/3",
		"From accepted to preparing: 2/4 0/2 | 1/4 0/3 | 1/4 0/3",
		"From preparing to ready: 2/4 0/2 | 1/4 0/3 | 1/4 0/3",
		"From ready to starting: 2/4 0/2 | 1/4 0/3 | 1/4 0/3",
		"From starting to running: 4/4 2/2 | 4/4 3/3 | 1/4 0/3",
		"Running tasks enter every node's routing table: 4/4 9/9 | 4/4 9/9 | 1/4 9/9",
		"All replicas get requests: 4/4 12/12 | 4/4 12/12 | 4/4 12/12",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Fatalf("the steps differ (-want +got):\n%s", diff)
	}
	for i, text := range map[int]string{
		7:  "node2 ranks first",
		8:  "node2 had 2, and the next in the ranking, node3, had only 1",
		9:  "so node3 keeps its turn. Ranking again would choose node1",
		10: "the turn passes to node1",
		11: "round robin",
	} {
		if !strings.Contains(steps[i].Text, text) {
			t.Errorf("%s: %q lacks %q", steps[i].Title, steps[i].Text, text)
		}
	}
	last := steps[len(steps)-1].Frame.Snapshot
	for task := range steps[0].Frame.Snapshot.Tasks() {
		if last.Task(task.ID) != task {
			t.Errorf("the task in slot %d was changed", task.Slot)
		}
	}
}

// TestLessonDrawsTheWaysOfRealRequests in test/e2e compares these ways with real ones.
func TestWays(t *testing.T) {
	steps := run(t, requestLesson)
	describe := func(step Step, entry string) string {
		var ways []string
		i := slices.IndexFunc(step.Entries, func(e Entry) bool { return e.Name == entry })
		for _, way := range step.Entries[i].Ways {
			hops := strings.Join(slices.Concat(way.There, []string{":"}, way.Back), "")
			ways = append(ways, strings.ReplaceAll(hops, "node", ""))
		}
		slices.Sort(ways)
		return strings.Join(ways, " ")
	}
	// "12:21" is a request through node1 to node2, and its reply through node2 and node1.
	const whole = "12:21 13:31 | 23:32 2:2 | 32:23 3:3 | 42:24 43:34"
	const repaired = "12:21 14:41 | 24:42 2:2 | 3: | 42:24 4:4"
	want := []string{
		"Every node has the port: " + whole,
		"A node without a replica answers too: " + whole,
		"The reply takes the same way back: " + whole,
		"The only manager dies, and requests go on: 1: | 23:32 2:2 | 32:23 3:3 | 42:24 43:34",
		"Without a manager, nothing is repaired: 1: | 2:2 | 3: | 42:24",
		"A dead entry node answers nobody: " + repaired,
		"An external load balancer cures that: " + repaired,
	}
	if diff := cmp.Diff(want, summarize(steps, describe)); diff != "" {
		t.Errorf("the ways differ (-want +got):\n%s", diff)
	}
	if got, want := describe(steps[len(steps)-1], Balancer), "12:21 14:41 24:42 2:2 42:24 4:4"; got != want {
		t.Errorf("the ways through the load balancer are %s, want %s", got, want)
	}
}
