package main

import (
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/clikit"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/errortext"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/base/screen"
	"github.com/miniswarm/miniswarm/internal/health/problems"
)

// diagnosis is everything that "miniswarm doctor" shows: findings, each the result of one check, with a message (Says)
// and a hint (Cure). Its exported fields are the output of --format json.
type diagnosis struct {
	// Node is the report of this machine.
	Node problems.Report
	// Cluster is the leader's report. If it is nil, Unasked says why.
	Cluster *problems.Cluster `json:",omitempty"`
	Unasked *problems.Finding `json:",omitempty"`

	// unreached means that Node only says that the daemon of another machine does not respond.
	unreached bool
}

// reports returns the reports of all nodes, this machine's first.
func (d *diagnosis) reports() []problems.Report {
	all := []problems.Report{d.Node}
	if d.Cluster != nil {
		for _, r := range d.Cluster.Nodes {
			if r.NodeID != d.Node.NodeID {
				all = append(all, r)
			}
		}
	}
	return all
}

// clusterFindings returns the findings about the cluster.
func (d *diagnosis) clusterFindings() (findings []problems.Finding) {
	if d.Cluster != nil {
		findings = d.Cluster.Findings
	}
	if d.Unasked != nil {
		findings = append(findings, *d.Unasked)
	}
	return findings
}

func (d *diagnosis) worst() problems.Level {
	lists := [][]problems.Finding{d.clusterFindings()}
	for _, r := range d.reports() {
		lists = append(lists, r.Findings)
	}
	return problems.Worst(lists...)
}

// colors of the levels on a terminal. All have the same length, so that the columns stay aligned.
var colors = map[problems.Level]string{
	problems.Ok: "\x1b[32m", problems.Warning: "\x1b[33m", problems.Failure: "\x1b[31m",
}

const colorReset = "\x1b[0m"

// print writes a table of the problems, numbered steps to fix them, and a summary. With all, it also lists the checks
// that found no problem.
func (d *diagnosis) print(w io.Writer, all, colored bool) {
	counts := map[problems.Level]int{}
	hints := map[problems.Level][]hint{}
	table := screen.Table(screen.Raw(w)) // for the colors
	list := func(where string, findings []problems.Finding) {
		for _, f := range findings {
			counts[f.Level]++
			if f.Level == problems.Ok && !f.Notable && !all {
				continue
			}
			level := fmt.Sprintf("%-7s", clikit.Choose(f.Level == problems.Ok && f.Notable, "note", f.Level))
			if colored {
				level = colors[f.Level] + level + colorReset
			}
			text := strings.Join(strings.Fields(f.Says), " ")
			if f.Check != "engine" { // there "Docker daemon" is the right name
				text = errortext.PlainWords(text)
			}
			fmt.Fprintf(table, "%s\t%s\n", level, screen.Escape(where+"\t"+f.Check+"\t"+text))
			if f.Cure != "" {
				problem := clikit.Choose(where == f.Check, where, where+", "+f.Check)
				hints[f.Level] = append(hints[f.Level], hint{problem, f.Cure})
			}
		}
	}
	list("cluster", d.clusterFindings())
	nodes := d.reports()
	if d.unreached {
		list("remote", d.Node.Findings)
		nodes = nil
	}
	for _, r := range nodes {
		list(r.Hostname, r.Findings)
	}
	_ = table.Flush()
	printHints(w, slices.Concat(hints[problems.Failure], hints[problems.Warning], hints[problems.Ok]))
	fmt.Fprintf(w, "Checked %s: %s, %s, %d ok\n", humanize.Count(len(nodes), "node"),
		humanize.Count(counts[problems.Failure], "failure"), humanize.Count(counts[problems.Warning], "warning"),
		counts[problems.Ok])
}

// hint says how to fix a problem. Its text is a finding's Cure.
type hint struct{ problem, text string }

// nextStep matches the space before a numbered step in a hint, such as "1. Do this. 2. Do that."
var nextStep = regexp.MustCompile(` (\d\. )`)

// printHints prints what to do about each problem, one numbered step a line. It prints the same text only once.
func printHints(w io.Writer, hints []hint) {
	if len(hints) == 0 {
		return
	}
	fmt.Fprint(w, "\nWhat to do:\n")
	problems := map[string][]string{} // by text
	for _, c := range hints {
		if !slices.Contains(problems[c.text], c.problem) {
			problems[c.text] = append(problems[c.text], c.problem)
		}
	}
	for _, c := range hints {
		if len(problems[c.text]) == 0 {
			continue // printed
		}
		steps := nextStep.ReplaceAllString(c.text, "\n    $1")
		fmt.Fprintf(w, "  %s:\n    %s\n", strings.Join(problems[c.text], "; "), steps)
		problems[c.text] = nil
	}
	fmt.Fprintln(w)
}
