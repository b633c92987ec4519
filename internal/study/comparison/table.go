package comparison

import (
	"encoding/csv"
	"fmt"
	"io"
	"slices"
	"strconv"
)

// This file formats the comparison of placement strategies for 'miniswarm simulate'. Each column is a strategy, each
// row a metric, and a cell has the metric's mean and range (its spread) over runs with different random seeds.

// Row is one metric of all strategies.
type Row struct {
	Name string
	// Decimals is how many are worth showing. Load is set for metrics about requests.
	Decimals int
	Load     bool
	// zeroIsNone is set for the duration of what may never happen.
	zeroIsNone bool
	// Spreads are in the order of the columns.
	Spreads []Spread
}

var metrics = []struct {
	Row
	of func(Outcome) float64
}{
	{Row{Name: "tasks running"}, func(o Outcome) float64 { return float64(o.Running) }},
	{Row{Name: "tasks without a node"}, func(o Outcome) float64 { return float64(o.Waiting) }},
	{Row{Name: "nodes in use"}, func(o Outcome) float64 { return float64(o.NodesInUse) }},
	{Row{Name: "nodes needed for placed tasks"}, func(o Outcome) float64 { return float64(o.NodesNeeded) }},
	{Row{Name: "fewest tasks on a node"}, func(o Outcome) float64 { return float64(o.FewestTasks) }},
	{Row{Name: "most tasks on a node"}, func(o Outcome) float64 { return float64(o.MostTasks) }},
	{Row{Name: "evenness (1 is even)", Decimals: 2}, func(o Outcome) float64 { return o.Evenness }},
	{Row{Name: "tasks moved"}, func(o Outcome) float64 { return float64(o.Moved) }},
	{Row{Name: "most replicas lost at once"}, func(o Outcome) float64 { return float64(o.MostLost) }},
	{Row{Name: "seconds to repair", Decimals: 1, zeroIsNone: true}, func(o Outcome) float64 { return o.RepairSeconds }},
	{Row{Name: "replicas still down"}, func(o Outcome) float64 { return float64(o.Unrepaired) }},
	// It is a share, because a run without "until" lasts longer if requests queue up.
	{Row{Name: "requests failed (%)", Decimals: 1, Load: true}, func(o Outcome) float64 {
		return 100 * o.Failed / max(1, o.Answered+o.Failed)
	}},
	{Row{Name: "mean answer time (ms)", Decimals: 1, Load: true}, func(o Outcome) float64 { return 1e3 * o.MeanSeconds }},
	{Row{Name: "worst P95 (ms)", Decimals: 1, Load: true}, func(o Outcome) float64 { return 1e3 * o.WorstP95Seconds }},
}

// Rows returns the table of the columns. It has metrics about requests only if there were any.
func Rows(columns []Column) (rows []Row) {
	loaded := slices.ContainsFunc(columns, func(c Column) bool {
		return slices.ContainsFunc(c.Outcomes, func(o Outcome) bool { return o.Answered+o.Failed > 0 })
	})
	for _, f := range metrics {
		for _, c := range columns {
			f.Spreads = append(f.Spreads, c.Spread(f.of))
		}
		if loaded || !f.Load {
			rows = append(rows, f.Row)
		}
	}
	return rows
}

// Cell returns the metric of column i: "4", or "4.2 (3 to 6)" if the seeds differ.
func (r Row) Cell(i int) string {
	s := r.Spreads[i]
	if r.zeroIsNone && s.Max == 0 {
		return "-"
	}
	if s.Min < 0 {
		return "unknown (the script fails on fewer nodes)"
	}
	low, high := fmt.Sprintf("%.*f", r.Decimals, s.Min), fmt.Sprintf("%.*f", r.Decimals, s.Max)
	if low == high {
		return low
	}
	return fmt.Sprintf("%.*f (%s to %s)", max(r.Decimals, 1), s.Mean, low, high)
}

// WriteCSV writes the table, with a line for each strategy and metric.
func WriteCSV(w io.Writer, columns []Column) error {
	number := func(f float64) string { return strconv.FormatFloat(f, 'f', 3, 64) }
	lines, rows := [][]string{{"strategy", "figure", "seeds", "mean", "min", "max"}}, Rows(columns)
	for i, c := range columns {
		for _, r := range rows {
			s, seeds := r.Spreads[i], strconv.Itoa(len(c.Outcomes))
			line := []string{c.Strategy, r.Name, seeds, number(s.Mean), number(s.Min), number(s.Max)}
			if s.Min < 0 || r.zeroIsNone && s.Max == 0 { // unknown, or none
				clear(line[3:])
			}
			lines = append(lines, line)
		}
	}
	return csv.NewWriter(w).WriteAll(lines)
}
