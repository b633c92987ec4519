package stack

import (
	"context"
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/daemonclient"
)

// printNotesOf prints the notes about the files that ask for an action. A dry run has all, and so has a stack with
// services but without a history: another program has deployed that, and the notes say what it did otherwise.
func printNotesOf(ctx context.Context, d *deployment, dry bool) {
	notes := d.stack.NotesAgain(func(string) bool { return false })
	if !slices.Equal(notes, d.stack.Notes) && (dry || len(d.deployed) > 0 && !hasHistory(ctx, d)) {
		notes = d.stack.Notes
	}
	for _, n := range notes {
		fmt.Fprintln(d.dc.Err(), n)
	}
}

func hasHistory(ctx context.Context, d *deployment) bool {
	stack, err := daemonclient.Read[api.Stack](ctx, d.dc.Client(), api.StackHistory, nil, d.name)
	return err == nil && len(stack.Releases) > 0
}

// note prints a note about a key of a service, with its position in the files.
func (d *deployment) note(spec swarm.ServiceSpec, key, text string) {
	service := d.key(spec.Name)
	fmt.Fprintf(d.dc.Err(), "%s: services.%s.%s: %s\n", d.stack.Position("services", service, key), service, key, text)
}
