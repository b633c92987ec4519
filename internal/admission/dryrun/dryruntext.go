package dryrun

import (
	"fmt"
	"strings"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
)

// This file formats the result of a dry run as the text that the CLI prints.

const (
	nothingChanged = "Dry run: nothing was changed.\n"
	notSettled     = "\nThe change takes more steps than a dry run simulates; the rest is not shown.\n"
)

// WithTable adds the table of a deployment, whose notes replace the lines about placement groups.
func WithTable(a Response, table []api.ServiceRow) Response {
	if len(table) > 0 {
		a.Table, a.PlacementGroups = table, nil
		a.Text = a.text()
	}
	return a
}

func (a *Response) text() string {
	var b strings.Builder
	b.WriteString(nothingChanged)
	for _, created := range []struct {
		noun  string
		names []string
	}{{"network", a.Networks}, {"secret", a.Secrets}, {"config", a.Configs}} {
		for _, name := range created.names {
			fmt.Fprintf(&b, "%s %s would be created\n", created.noun, name)
		}
	}
	for _, what := range a.NewContent {
		fmt.Fprintf(&b, "%s would get new content\n", what)
	}
	for _, line := range a.PlacementGroups {
		fmt.Fprintln(&b, line)
	}
	if len(a.Services) == 0 {
		b.WriteString("no service would change\n")
	}
	for i := range a.Services {
		a.Services[i].writeText(&b)
	}
	for _, names := range a.MemberOrders {
		fmt.Fprintf(&b, "\nThe members of a replicated store would be updated one at a time: %s.\n",
			strings.Join(names, ", then "))
	}
	if !a.Settled {
		b.WriteString(notSettled)
	}
	return b.String()
}

func (p *ServicePlan) writeText(b *strings.Builder) {
	actions := map[string]string{
		"create": "would be created",
		"update": "would be updated",
		"remove": "would be removed",
		"none":   "would not change",
	}
	fmt.Fprintf(b, "\nservice %s %s", p.Name, actions[p.Action])
	if p.Keep > 0 {
		fmt.Fprintf(b, "; %s unchanged", humanize.Count(p.Keep, "task"))
	}
	b.WriteByte('\n')
	for _, c := range p.Changes {
		fmt.Fprintf(b, "  %s\n", c)
	}
	for _, note := range p.Notes {
		fmt.Fprintf(b, "  note: %s\n", note)
	}
	// In the order of their steps: whether an update stops or starts tasks first is one of its settings.
	for stop, start := p.Stop, p.Start; len(stop)+len(start) > 0; {
		if len(start) == 0 || len(stop) > 0 && stop[0].step <= start[0].step {
			stop[0].writeText(b, "stop ")
			stop = stop[1:]
		} else {
			start[0].writeText(b, "start")
			start = start[1:]
		}
	}
	if p.WaitsFor != "" {
		fmt.Fprintf(b, "  %s would have to wait: %s\n", humanize.Count(p.Waiting, "task"), p.WaitsFor)
	} else if p.Waiting > 0 {
		fmt.Fprintf(b, "  %s would have to wait, because no node can run more:\n", humanize.Count(p.Waiting, "task"))
		for _, why := range p.Lacking {
			fmt.Fprintf(b, "    not on %s\n", why)
		}
	}
}

func (t Task) writeText(b *strings.Builder, verb string) {
	if t.NodeID == "" {
		fmt.Fprintf(b, "  %s  %s, which has no node yet\n", verb, t.Name)
		return
	}
	fmt.Fprintf(b, "  %s  %s on %s", verb, t.Name, t.Node)
	if t.Container != "" {
		fmt.Fprintf(b, ", container %.12s", t.Container)
	}
	if t.Why != "" {
		fmt.Fprintf(b, ": %s", t.Why)
	}
	b.WriteByte('\n')
}
