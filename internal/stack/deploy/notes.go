package deploy

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/daemonclient"
)

// A note is advice that "stack deploy" prints only once, such as that a Compose key is ignored. A note is new unless
// the stack's history shows that the previous deployment had it too (notelog.go).

// printNotesOf prints the new notes about the Compose files that ask for an action. It prints all notes in a dry run,
// and for a stack that has services but no history: another tool deployed that stack, and the notes explain the
// differences.
func printNotesOf(ctx context.Context, d *deployment, dry bool) {
	var history api.Stack
	if len(d.deployed) > 0 && !dry { // after an error, all notes are new
		history, _ = daemonclient.Read[api.Stack](ctx, d.env.Client(), api.StackHistory, nil, d.name)
	}
	d.release.notes = noteLog{known: history.Notes, allSubjects: dry}
	ofFiles := d.stack.NotesAgain(func(string) bool { return false })
	if isForeign := len(d.deployed) > 0 && len(history.Releases) == 0; dry || isForeign {
		ofFiles = d.stack.Notes
	}
	var notes []note
	for _, n := range ofFiles {
		notes = append(notes, note{prefix: strings.TrimSuffix(n.String(), n.Text), subject: n.Path, text: n.Text})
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
