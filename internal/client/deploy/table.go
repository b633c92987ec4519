package deploy

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/base/screen"
)

// This file prints the table of the services, which the leader computes (package servicetable). Like a note, a row is
// printed only if the previous deployment did not have it.

// tableText is the part of a plan's text that depends on the table.
type tableText struct {
	// outcomes and notes say what the table says. They are printed if there is none: with --detach or --quiet, after a
	// failure, and if the leader sends none.
	outcomes []string
	notes    []note
	// below is printed in either case.
	below []string
}

// applyWithTable applies a plan, and prints the table or the text that it replaces.
func (d *deployment) applyWithTable(ctx context.Context, p plan) error {
	withoutTable := plan{outcomes: p.table.outcomes, notes: p.table.notes, warnings: p.table.below}
	if wantsTable := d.DryRun || !d.Detach && !d.Quiet; !wantsTable {
		d.show(withoutTable)
		defer d.release.notes.keepResults()
		return d.apply(ctx, p)
	}
	err := d.apply(ctx, p)
	rows := d.ownRows(d.release.outcome.Table)
	if len(rows) == 0 {
		d.show(withoutTable)
		d.release.notes.keepResults()
		return err
	}
	d.release.notes.print(io.Discard, p.table.notes...) // they are no news to a later deployment without a table
	text := formatRows(rows, &d.release.notes)
	if below := append(rowNotes(rows, &d.release.notes), p.table.below...); len(below) > 0 {
		text += "\n" + strings.Join(below, "\n") + "\n"
	}
	if text != "" && !d.DryRun {
		text += "\n" // before the last line
	}
	fmt.Fprint(d.env.Out(), text)
	return err
}

// ownRows returns the rows of the services in the files, under their keys.
func (f *facts) ownRows(all []api.ServiceRow) (rows []api.ServiceRow) {
	for _, row := range all {
		if slices.ContainsFunc(f.specs.Services, func(s swarm.ServiceSpec) bool { return s.Name == row.Service }) {
			row.Service = f.key(row.Service)
			rows = append(rows, row)
		}
	}
	return rows
}

// formatRows returns a table of the new rows after an empty line, or "" if none is new.
func formatRows(rows []api.ServiceRow, log *noteLog) string {
	var cells string
	for _, row := range rows {
		var lines []string
		for _, line := range row.Data {
			lines = append(lines, screen.Plain(line))
		}
		data := cmp.Or(strings.Join(lines, "\n\t\t\t"), "-")
		hasNewData := log.isNewResult(row.Service, data)
		if !hasNewData && len(lines) > 0 {
			data = "as before"
		}
		head := row.Service + "\t" + screen.Plain(row.Nodes) + "\t" + row.CheckedBy
		if log.isNewResult(row.Service, head) || hasNewData {
			cells += head + "\t" + data + "\n"
		}
	}
	if cells == "" {
		return ""
	}
	var table strings.Builder
	w := tabwriter.NewWriter(&table, 0, 0, 2, ' ', 0)
	fmt.Fprint(w, "\nSERVICE\tNODES\tCHECKED BY\tDATA\n", cells)
	_ = w.Flush() // a Builder does not fail
	return table.String()
}

// rowNotes returns the new notes of the rows. Each appears once, after the names of all its services.
func rowNotes(rows []api.ServiceRow, log *noteLog) (lines []string) {
	services, isNew := make(map[string][]string), make(map[string]bool) // by text
	for _, row := range rows {
		for _, text := range row.Notes {
			services[text] = append(services[text], row.Service)
			if log.isNewResult(row.Service, text) {
				isNew[text] = true
			}
		}
	}
	for _, text := range slices.Sorted(maps.Keys(isNew)) {
		lines = append(lines, strings.Join(services[text], ", ")+": "+text)
	}
	return lines
}
