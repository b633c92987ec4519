package stack

import (
	"context"
	"slices"

	"github.com/docker/cli/cli/command"

	"github.com/miniswarm/miniswarm/internal/stack/compose"
)

// askRegistries looks up the digests that writeService will need, side by side. A distant registry takes about a second
// for each image, which would otherwise be most of an unchanged deployment.
func (d *deployment) askRegistries(ctx context.Context) error {
	logins := make(map[string]string) // by image
	for _, spec := range d.specs.Services {
		image := spec.TaskTemplate.ContainerSpec.Image
		isNew := image != d.deployed[spec.Name].Spec.Labels[compose.LabelImage]
		if d.resolveImage == "never" || d.resolveImage == "changed" && !isNew || slices.Contains(d.unbuilt, image) {
			continue
		}
		var auth string
		if d.sendAuth {
			auth, _ = command.RetrieveAuthTokenFromImage(d.dc.ConfigFile(), image) // writeService reports an error
		}
		logins[image] = auth
	}
	d.dc.ResolveImages(ctx, logins)
	return ctx.Err()
}
