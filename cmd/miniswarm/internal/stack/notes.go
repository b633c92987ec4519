package stack

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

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

// noteTraefikLabels says once that Traefik would miss the containers on other nodes.
func noteTraefikLabels(ctx context.Context, d *deployment) {
	for _, spec := range d.specs.Services {
		labels := spec.TaskTemplate.ContainerSpec.Labels
		isTraefiks := func(label string) bool { return strings.HasPrefix(label, "traefik.") }
		if !slices.ContainsFunc(slices.Collect(maps.Keys(labels)), isTraefiks) || labels["traefik.enable"] == "false" ||
			slices.ContainsFunc(slices.Collect(maps.Keys(spec.Labels)), isTraefiks) {
			continue
		}
		if nodes, _ := d.dc.Client().NodeList(ctx, swarm.NodeListOptions{}); len(nodes) > 1 { // or the check fails
			key := d.key(spec.Name)
			fmt.Fprintf(d.dc.Err(), "%s: services.%s.labels: Traefik sees the labels of containers only on its own "+
				"node; move the traefik.* labels of all services to deploy.labels and use its swarm provider, "+
				"or use the label miniswarm.domain instead of Traefik\n",
				d.stack.Position("services", key, "labels"), key)
		}
		return
	}
}
