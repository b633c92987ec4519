package comparison

import (
	"reflect"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/internal/study/scenario"
	"github.com/miniswarm/miniswarm/internal/study/strategy"
	"github.com/miniswarm/miniswarm/scheduler"
)

func TestRun(t *testing.T) {
	s, err := scenario.Parse("test", []byte(`
nodes: 6
until: 10s
generate: {services: 6, replicas: [1, 3], cpus: [0.3, 1.1], memory: [256M, 2G], rate: [0, 90]}`))
	if err != nil {
		t.Fatal(err)
	}
	script, err := strategy.Compile("full.star", []byte(`
def score(task, node):
    return max(1 - node.free_cpus / node.cpus, 1 - node.free_memory / node.memory) * 0.1 + 0.3`))
	if err != nil {
		t.Fatal(err)
	}
	run := func() []Column {
		columns, err := Run(t.Context(), *s, []uint64{1, 2, 3},
			[]scenario.RunOptions{{Strategy: scheduler.Spread}, {Script: script}})
		if err != nil {
			t.Fatal(err)
		}
		return columns
	}
	columns := run()
	if again := run(); !reflect.DeepEqual(columns, again) {
		t.Errorf("two runs differ:\n%v\n%v", columns, again)
	}
	t.Log(columns)
	rows := make(map[string]Row)
	for _, r := range Rows(columns) {
		rows[r.Name] = r
	}
	if r := rows["nodes in use"]; r.Cell(0) != "6" || r.Cell(1) != "2.3 (2 to 3)" {
		t.Errorf("nodes in use: %s and %s", r.Cell(0), r.Cell(1))
	}
	if s := rows["mean answer time (ms)"].Spreads; len(s) != 2 || s[0].Min < 10 || s[1].Mean <= s[0].Mean {
		t.Errorf("full nodes should answer more slowly: %v", s)
	}
	var text strings.Builder
	if err := WriteCSV(&text, columns); err != nil || !strings.Contains(text.String(), "\nspread,nodes in use,3,6.000,") {
		t.Errorf("got %v and\n%s", err, &text)
	}
}

func TestSecondsToRepair(t *testing.T) {
	for _, c := range []struct {
		seeds     []simulate.Figures
		cell, csv string
	}{
		{[]simulate.Figures{{}}, "-", "1,,,"},
		{[]simulate.Figures{{MostLost: 2, Unrepaired: 2}}, "-", "1,,,"},
		{[]simulate.Figures{{MostLost: 1, RepairSeconds: 4}}, "4.0", "1,4.000,4.000,4.000"},
	} {
		columns := []Column{{Strategy: "spread"}}
		for _, f := range c.seeds {
			columns[0].Outcomes = append(columns[0].Outcomes, Outcome{Figures: f})
		}
		for _, r := range Rows(columns) {
			if r.Name == "seconds to repair" && r.Cell(0) != c.cell {
				t.Errorf("%+v: the cell is %q, want %q", c.seeds, r.Cell(0), c.cell)
			}
		}
		var text strings.Builder
		if err := WriteCSV(&text, columns); err != nil || !strings.Contains(text.String(), "repair,"+c.csv+"\n") {
			t.Errorf("%+v: got %v and\n%s", c.seeds, err, &text)
		}
	}
}
