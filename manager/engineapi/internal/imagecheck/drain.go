package imagecheck

import (
	"context"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/stream/nodecall"
	"github.com/miniswarm/miniswarm/internal/transfer/volumecopy"
)

// Pull is an image that a node needs for a service.
type Pull struct {
	NodeID, NodeName, Service string
	Image                     volumecopy.Image
	// Essential is set if the service has no running replica on another node.
	Essential bool
}

// PullsForDrain returns what the replacements of a node's running replicas need. after is the simulated result of its
// drain. Replicas that do not run have nothing to lose.
func PullsForDrain(before, after *cluster.Snapshot, node string) (pulls []Pull) {
	type replica struct {
		service string
		slot    int
	}
	running, runsElsewhere := map[replica]bool{}, map[string]bool{}
	for t := range before.Tasks() {
		switch {
		case !t.Running() || t.Slot == 0: // global and one-off tasks do not move
		case t.NodeID == node:
			running[replica{t.ServiceID, t.Slot}] = true
		default:
			runsElsewhere[t.ServiceID] = true
		}
	}
	for t := range after.Tasks() {
		service := after.Service(t.ServiceID)
		isReplacement := running[replica{t.ServiceID, t.Slot}] && t.Live() && t.NodeID != node
		if !isReplacement || service == nil {
			continue
		}
		pull := Pull{
			NodeID: t.NodeID, NodeName: after.NodeName(t.NodeID), Service: service.Spec.Name,
			Image:     volumecopy.Image{Name: t.Spec.ContainerSpec.Image, Auth: t.RegistryAuth},
			Essential: !runsElsewhere[t.ServiceID],
		}
		if !slices.Contains(pulls, pull) {
			pulls = append(pulls, pull)
		}
	}
	return pulls
}

// PullAll makes the nodes get the images. Only a pull proves that they can, because each has its own images, mirrors
// and route to the registry.
func PullAll(ctx context.Context, dial nodecall.Dial, pulls []Pull) (response api.DrainImagesResponse) {
	errs := make([]error, len(pulls))
	var g errgroup.Group
	g.SetLimit(imageQueries)
	for i, p := range pulls {
		g.Go(func() error {
			errs[i] = volumecopy.Client{Dial: dial}.PullImage(ctx, p.NodeID, p.Image)
			return nil
		})
	}
	_ = g.Wait() // no function returns an error
	for i, p := range pulls {
		switch err := errs[i]; {
		case volumecopy.CodeOf(err) != "" && !p.Essential:
			response.Warnings = append(response.Warnings,
				fmt.Sprintf("%s will lack replicas, because %s cannot get its image: %v", p.Service, p.NodeName, err))
		case volumecopy.CodeOf(err) != "":
			response.Missing = append(response.Missing,
				fmt.Sprintf("%s cannot get the image of %s: %v", p.NodeName, p.Service, err))
		case err != nil:
			response.Warnings = append(response.Warnings,
				fmt.Sprintf("cannot check whether %s can get the image of %s: %v", p.NodeName, p.Service, err))
		}
	}
	slices.Sort(response.Missing)
	slices.Sort(response.Warnings)
	return response
}
