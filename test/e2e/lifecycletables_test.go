package e2e

import (
	"cmp"
	"fmt"
	"strings"
)

// stepCells has what the sequential client and the concurrent ones have seen in a step.
type stepCells struct{ downtime, visitors string }

var failedCells = stepCells{"FAILED", "FAILED"}

// lifecycleRow has the results of one application.
type lifecycleRow struct {
	name    string
	steps   map[string]stepCells
	compose *stepCells // of the release
}

// printLifecycleTables prints each application's results, which docs/applications.md summarizes.
func printLifecycleTables(rows []lifecycleRow) {
	var steps []string
	for _, step := range lifecycleSteps {
		steps = append(steps, strings.ToUpper(step.name[:1])+step.name[1:])
	}
	printLifecycleTable(rows, steps, func(r lifecycleRow) (cells []string) {
		for _, step := range lifecycleSteps {
			cells = append(cells, r.steps[step.name].downtime)
		}
		return cells
	})
	printLifecycleTable(rows, []string{"miniswarm", "Compose"}, func(r lifecycleRow) []string {
		return []string{r.steps["release"].downtime, r.compose.downtime}
	})
	printLifecycleTable(rows, []string{"Release", "Release under Compose", "Crash", "Scale", "Drain"},
		func(r lifecycleRow) []string {
			return []string{r.steps["release"].visitors, r.compose.visitors,
				r.steps["crash"].visitors, r.steps["scale"].visitors, r.steps["drain"].visitors}
		})
}

func printLifecycleTable(rows []lifecycleRow, columns []string, cellsOf func(lifecycleRow) []string) {
	var body strings.Builder
	for _, row := range rows {
		cells := cellsOf(row)
		if cmp.Or(cells...) == "" { // go test -run has left it out
			continue
		}
		for i := range cells {
			cells[i] = cmp.Or(cells[i], "-")
		}
		fmt.Fprintf(&body, "| %s | %s |\n", row.name, strings.Join(cells, " | "))
	}
	if body.Len() > 0 {
		fmt.Printf("| Application | %s |\n|%s\n%s",
			strings.Join(columns, " | "), strings.Repeat(" --- |", len(columns)+1), &body)
	}
}
