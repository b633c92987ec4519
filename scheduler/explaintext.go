package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"

	"github.com/miniswarm/miniswarm/internal/base/humanize"
)

// Text returns the decision for people to read. The short form says which nodes got tasks, and what they had before. It
// leaves out Explanation, which is the reason of the tasks that got no node. The full form says which node the task
// would get and why, with a table of all nodes and the results of all filters. Every line ends with a newline.
func (d *Decision) Text() string {
	var b strings.Builder
	if d.Table != nil || d.Why != "" {
		d.writeFull(&b)
	} else {
		d.writeShort(&b)
	}
	return b.String()
}

func (d *Decision) writeShort(b *strings.Builder) {
	if d.Wanted > 1 {
		fmt.Fprintf(b, "%d of %d tasks got a node\n", d.Placed, d.Wanted)
	}
	for _, c := range d.Winners {
		fmt.Fprintf(b, "%s got %s: it had %s\n", cmp.Or(c.Hostname, c.NodeID), humanize.Count(c.Tasks, "task"), c.load())
	}
	if more := d.WinnerNodes - len(d.Winners); more > 0 {
		fmt.Fprintf(b, "and %d more nodes\n", more)
	}
	if d.Uneven != nil {
		fmt.Fprintf(b, "Swarm's rule was uneven: %s\n", d.Uneven)
	}
	for _, c := range d.RunnersUp {
		fmt.Fprintf(b, "%s ranked next: it had %s\n", cmp.Or(c.Hostname, c.NodeID), c.load())
	}
	d.writeRejected(b)
}

// load returns what ranked the node.
func (c *Choice) load() string {
	text := fmt.Sprintf("%s of this service, %d in all", humanize.Count(c.ServiceTasks, "task"), c.ActiveTasks)
	if c.ReservedPercent > 0 {
		text += fmt.Sprintf(", %.4g%% reserved", c.ReservedPercent)
	}
	if c.RecentFailures > 0 {
		text += fmt.Sprintf(", and %d recent failures", c.RecentFailures)
	}
	return text
}

func (d *Decision) writeRejected(b *strings.Builder) {
	for i, r := range d.Rejected {
		sep := "excluded nodes, by filter: "
		if i > 0 {
			sep = ", "
		}
		fmt.Fprintf(b, "%s%s %d", sep, r.Filter, r.Nodes)
	}
	if len(d.Rejected) > 0 {
		b.WriteByte('\n')
	}
}

func (d *Decision) writeFull(b *strings.Builder) {
	if d.Explanation != "" {
		fmt.Fprintf(b, "%s\n", d.Explanation)
	}
	if len(d.Winners) > 0 {
		fmt.Fprintf(b, "it would go to %s now: ", d.nameOf(d.Winners[0].NodeID))
	}
	fmt.Fprintf(b, "%s\n", d.Why)
	if len(d.Table) == 0 {
		return
	}
	if d.CurrentNode != "" {
		b.WriteString("the table does not count this task itself\n")
	}
	b.WriteByte('\n')
	b.WriteString(d.Tables())
}

// Tables returns the two tables of the full form: the ranking, and the results of the filters.
func (d *Decision) Tables() string {
	var b strings.Builder
	d.writeRanking(&b)
	b.WriteByte('\n')
	d.writeFilters(&b)
	return b.String()
}

// writeRanking writes a table of the nodes with the values that rank them.
func (d *Decision) writeRanking(b *strings.Builder) {
	t := tabwriter.NewWriter(b, 0, 8, 3, ' ', 0)
	head := "RANK\tNODE\tFAILURES\tSERVICE TASKS\tALL TASKS"
	if d.Strategy == Pack {
		head += "\tRESERVED"
	}
	scored := slices.ContainsFunc(d.Table, func(row NodeResult) bool { return row.Score != "" })
	if scored {
		head += "\tSCORE"
	}
	for _, s := range d.Spread {
		head += "\t" + strings.ToUpper(s)
	}
	fmt.Fprintln(t, head)
	for i := range d.Table {
		row := &d.Table[i]
		rank := "-"
		if row.Fits {
			rank = strconv.Itoa(row.Rank)
		}
		if row.Winner {
			rank += " *"
		}
		fmt.Fprintf(t, "%s\t%s\t%d\t%d\t%d", rank, name(row), row.RecentFailures, row.ServiceTasks, row.ActiveTasks)
		if d.Strategy == Pack {
			fmt.Fprintf(t, "\t%.4g%%", row.ReservedPercent)
		}
		if scored {
			fmt.Fprintf(t, "\t%s", cmp.Or(row.Score, "-"))
		}
		for _, s := range row.Branch {
			fmt.Fprintf(t, "\t%q", s)
		}
		fmt.Fprintln(t)
	}
	_ = t.Flush() // a strings.Builder never fails
}

// writeFilters writes a table of the filters' results for each node.
func (d *Decision) writeFilters(b *strings.Builder) {
	t := tabwriter.NewWriter(b, 0, 8, 3, ' ', 0)
	fmt.Fprintln(t, "NODE\tFILTER\tRESULT\tDETAIL")
	for i := range d.Table {
		row := &d.Table[i]
		for k, f := range row.Filters {
			host, result := "", "ok"
			if k == 0 {
				host = name(row)
			}
			if !f.Passed {
				result = "FAILS"
			}
			fmt.Fprintf(t, "%s\t%s\t%s\t%s\n", host, f.Filter, result, f.Detail)
		}
	}
	_ = t.Flush() // a strings.Builder never fails
}

func (d *Decision) nameOf(nodeID string) string {
	for i := range d.Table {
		if d.Table[i].NodeID == nodeID {
			return name(&d.Table[i])
		}
	}
	return nodeID
}
