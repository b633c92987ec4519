package deploy

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
)

// A note is advice that "stack deploy" prints only once, such as that a Compose key is ignored. A note is new unless
// the stack's history shows that the previous deployment had it too (notelog.go).

// printNotesOf prints the notes about the Compose files that ask for an action: the new ones, or in a dry run all.
func printNotesOf(ctx context.Context, d *deployment, dry bool) {
	var history api.Stack
	if len(d.deployed) > 0 { // after an error, all notes are new
		history, _ = daemonclient.Read[api.Stack](ctx, d.env.Client(), api.StackHistory, nil, d.name)
	}
	d.release.notes = noteLog{known: history.Notes}
	if dry {
		d.release.notes = noteLog{allSubjects: true}
	}
	d.compareDirectory(history)
	var notes []note
	for _, n := range d.stack.NotesAgain(func(string) bool { return false }) {
		notes = append(notes, note{prefix: strings.TrimSuffix(n.String(), n.Text), subject: n.Path, text: n.Text})
	}
	isOfAnotherTool := len(d.deployed) > 0 && len(history.Releases) == 0
	if isOfAnotherTool && len(d.stack.Notes) > len(notes) {
		notes = append(notes, note{text: "miniswarm reads some keys differently from 'docker stack deploy'; " +
			"'miniswarm stack config' lists them."})
	}
	d.printNewNotes(notes...)
}

// printNewNotes prints the notes that are new.
func (d *deployment) printNewNotes(notes ...note) { d.release.notes.print(d.env.Err(), notes...) }

// noteAt returns a note about a key, with its position in the files.
func (f *facts) noteAt(text string, path ...string) note {
	key := strings.Join(path, ".")
	return note{prefix: f.stack.Position(path...) + ": " + key + ": ", subject: key, text: text}
}

// printWriteWarnings prints the warnings of a request that wrote a service. Those that follow from the spec alone are
// notes. The others may be about the change.
func (d *deployment) printWriteWarnings(spec swarm.ServiceSpec, warnings []string) {
	ofSpec := specs.Warnings(spec)
	for _, warning := range warnings {
		if !slices.Contains(ofSpec, warning) || d.release.notes.isNew(spec.Name, warning) {
			fmt.Fprintln(d.env.Err(), warning)
		}
	}
}
