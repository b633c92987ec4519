package simulation

import (
	"bufio"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/cmdenv"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/dockercli"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/study/comparison"
	"github.com/miniswarm/miniswarm/internal/study/scenario"
	"github.com/miniswarm/miniswarm/scheduler"
)

// This file prints the results of "miniswarm simulate". Moves are what the what-if flags, such as --drain, did to the
// replicas. Figures are the metrics by which placement strategies are compared. Questions come from the scenario or
// from --why.

// shortList is how many nodes or moves are shown without --all. The timeline gets four times as many lines.
const shortList = 15

// simulationText writes the result of a simulation for people to read.
type simulationText struct {
	out  io.Writer
	most int
}

func newSimulationText(out io.Writer, c *cli.Context) simulationText {
	return simulationText{out, clikit.Choose(c.Bool("all"), math.MaxInt/8, shortList)}
}

// printSimulation prints the first result, and the metrics of all results side by side.
func printSimulation(e *cmdenv.Env, c *cli.Context, title string, results []*scenario.Result) error {
	out := bufio.NewWriter(e.Stdout)
	if format := c.String("format"); format != "" {
		for _, r := range results {
			if err := clikit.PrintFormatted(out, format, r); err != nil {
				return err
			}
		}
		return out.Flush()
	}
	t, r := newSimulationText(out, c), results[0]
	if title != "" {
		t.linef("%s", title)
		t.linef("")
	}
	t.moves(r)
	t.timeline(r)
	t.waiting(r.Last.Snapshot)
	_ = dockercli.PrintUsage(out, r.Nodes[:min(len(r.Nodes), t.most)]) // Flush reports errors
	t.endList(len(r.Nodes) - t.most)
	t.figures(results)
	for _, l := range r.Loads {
		t.linef("")
		t.load(l)
	}
	t.answers(r, c)
	return out.Flush()
}

func (t simulationText) answers(r *scenario.Result, c *cli.Context) {
	for i, q := range r.Questions {
		t.answer(q, r.Answers[i], i >= len(r.Questions)-len(c.StringSlice("why")))
	}
}

func (t simulationText) linef(format string, args ...any) {
	fmt.Fprintln(t.out, screen.Plain(fmt.Sprintf(format, args...)))
}

func (t simulationText) indented(text string) {
	for line := range strings.Lines(text) {
		t.linef("%s", strings.TrimRight("  "+line, " \n"))
	}
}

func (t simulationText) leftOut(n int) {
	if n > 0 {
		t.linef("  ... %d more; --all shows them", n)
	}
}

func (t simulationText) endList(leftOut int) {
	t.leftOut(leftOut)
	t.linef("")
}

func (t simulationText) moves(r *scenario.Result) {
	if len(r.Last.Managers) > 0 && r.Last.Leader() == "" && r.Settled {
		t.linef(simulate.NoLeaderWarning)
		t.linef("")
	}
	if r.Moves == nil {
		return
	}
	t.linef("%s", simulate.Summarize(r.Moves))
	for _, m := range r.Moves[:min(len(r.Moves), t.most)] {
		t.linef("  %s", m)
	}
	t.endList(len(r.Moves) - t.most)
}

func (t simulationText) timeline(r *scenario.Result) {
	if len(r.Timeline) == 0 {
		return
	}
	t.linef("Timeline, with the strategy %s:", r.Strategy)
	for i, e := range r.Timeline {
		if i < 2*t.most || i >= len(r.Timeline)-2*t.most {
			t.linef("%7.1fs  %s", e.Seconds, e.Text)
		} else if i == 2*t.most {
			t.leftOut(len(r.Timeline) - 4*t.most)
		}
	}
	if !r.Settled {
		t.linef("The cluster was still changing at the end. To simulate longer, set a later --until.")
	}
	t.linef("")
}

func (t simulationText) waiting(snap *cluster.Snapshot) {
	var lines []string
	for s := range snap.Services() {
		if n, reason := waitingTasks(snap, s); n > 0 {
			lines = append(lines, fmt.Sprintf("%s of %s: %s", humanize.Count(n, "task"), s.Spec.Name, reason))
		}
	}
	if len(lines) == 0 {
		return
	}
	t.linef("Tasks without a node at the end:")
	for _, line := range lines[:min(len(lines), t.most)] {
		t.linef("  %s", line)
	}
	if slices.ContainsFunc(lines, func(line string) bool { return strings.Contains(line, " on network ") }) {
		t.linef("  Give the network a larger subnet in the Compose file. To simulate a new cluster")
		t.linef("  whose networks are /16 by default, add --subnet-size 16 to this command.")
	}
	t.endList(len(lines) - t.most)
}

// waitingTasks counts the tasks of a service that have no node, and returns the reason of one.
func waitingTasks(snap *cluster.Snapshot, s *cluster.Service) (n int, reason string) {
	for t := range snap.TasksOfService(s.ID) {
		if simulate.Waiting(t) {
			n, reason = n+1, t.Status.Err
		}
	}
	return n, reason
}

func (t simulationText) figures(results []*scenario.Result) {
	rows := []string{
		"STRATEGY", "tasks running", "tasks without a node", "nodes in use", "nodes needed for placed tasks",
		"tasks per node", "evenness (1 is even)", "tasks moved", "most replicas lost at once", "seconds to repair",
	}
	var columns []comparison.Column
	for _, r := range results {
		columns = append(columns, comparison.Column{Outcomes: []comparison.Outcome{comparison.OutcomeOf(r)}})
		f, repair := r.Figures, "-"
		if f.Unrepaired > 0 {
			repair = humanize.Count(f.Unrepaired, "replica") + " still down"
		} else if f.MostLost > 0 {
			repair = fmt.Sprintf("%.1f", f.RepairSeconds)
		}
		for i, value := range []any{
			r.Strategy, f.Running, f.Waiting, fmt.Sprintf("%d of %d", f.NodesInUse, f.Nodes),
			clikit.Choose[any](f.NodesNeeded < 0, "unknown", f.NodesNeeded),
			fmt.Sprintf("%d to %d", f.FewestTasks, f.MostTasks), fmt.Sprintf("%.2f", f.Evenness), f.Moved, f.MostLost, repair,
		} {
			rows[i] += fmt.Sprint("\t", value)
		}
	}
	for _, row := range comparison.Rows(columns) {
		if row.Load {
			rows = append(rows, rowText(row))
		}
	}
	table := screen.Table(t.out)
	fmt.Fprintln(table, strings.Join(rows, "\n"))
	_ = table.Flush() // the caller's Flush reports errors
	packs := slices.ContainsFunc(results, func(r *scenario.Result) bool { return r.Strategy == scheduler.Pack })
	if packs && len(results) > 1 &&
		!slices.ContainsFunc(slices.Collect(results[0].Last.Snapshot.Tasks()), scheduler.Pack.Packs) {
		t.linef(`The columns compare placement strategies. "pack" fills few nodes only with tasks that`)
		t.linef(`reserve CPUs or memory; no task here does, so it places them as "spread" does.`)
	}
	for _, r := range results[1:] {
		if r.Figures.Waiting > 0 {
			t.linef("To see why tasks have no node with %q, use only --strategy %[1]s.", r.Strategy)
		}
	}
}

func (t simulationText) answer(q scenario.Question, a scenario.Answer, withTables bool) {
	t.linef("")
	t.linef("%s %s", q.Text(), a.Value)
	t.indented(a.Why)
	e := a.Explanation
	if e != nil {
		for _, alternative := range e.Alternatives {
			t.indented(alternative.Text)
		}
	}
	t.indented(q.Explanation)
	if e != nil && withTables {
		d := e.Decision
		d.Table = d.Table[:min(len(d.Table), t.most)]
		t.linef("")
		t.indented(d.Tables())
		t.leftOut(len(e.Decision.Table) - t.most)
	}
}
