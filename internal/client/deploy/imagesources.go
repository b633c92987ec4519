package deploy

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"runtime"
	"slices"
	"strings"

	"github.com/containerd/platforms"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/client/imagebuild"
	"github.com/miniswarm/miniswarm/internal/image/imageref"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
	"github.com/miniswarm/miniswarm/scheduler"
)

// imageSources finds out whether the image of a service with both "image" and "build" is available without a build.
type imageSources struct {
	d      *deployment
	stored []api.Image
	// refusal says why the cluster takes no images; nil if it does.
	refusal error
}

func querySources(ctx context.Context, d *deployment) (*imageSources, error) {
	s := &imageSources{d: d}
	var err error
	if s.stored, err = daemonclient.Images(ctx, d.env.Client()); err != nil {
		return nil, fmt.Errorf("cannot list the images of the cluster: %w", err)
	}
	_, s.refusal = daemonclient.NewPush(d.env.Client()).Missing(ctx) // better now than after a long build
	return s, nil
}

// find returns a phrase about where an image comes from, or "" if it is to be built.
func (s *imageSources) find(ctx context.Context, service, written, buildContext string) string {
	name, err := imagebuild.Tagged(written)
	if err != nil {
		return "which names a digest"
	}
	old, policy := s.d.deployed[service], s.d.pullPolicy(service)
	canBuild := s.refusal == nil && !isAbsent(buildContext)
	if policy == compose.PullBuild && canBuild {
		return ""
	}
	for _, stored := range s.stored {
		if slices.Contains(stored.Names, name) {
			return "as it was pushed to the cluster " + imagebuild.Age(stored.Pushed)
		}
	}
	switch had := imageOf(old); {
	case s.d.ResolveImage == "never":
		return "because of --resolve-image never"
	case had != "" && !isStoredImage(had) && old.Spec.Labels[compose.LabelImage] == written:
		return "as before"
	case policy == compose.PullNever && canBuild && !runsTag(old, written):
		return ""
	case s.registryHas(ctx, written):
		return "from its registry"
	case s.refusal != nil:
		return "because the cluster cannot keep images (" + s.d.env.Describe(s.refusal) + ")"
	case isAbsent(buildContext):
		return "because the directory " + shownPath(buildContext) + " does not exist"
	case imageref.HasDigest(old.Spec.TaskTemplate) && imageref.Repository(had) == imageref.Repository(written):
		// The registry has worked. It may be down, or need the credentials that the service has stored.
		query := url.Values{"image": {written}}
		if missing, _ := checkImage(ctx, s.d.env.Client(), query, s.d.login(written)); missing == nil {
			return "from its registry"
		}
	}
	everywhere := api.CheckImage.URL(url.Values{"image": {written}, "on-all-nodes": {"true"}})
	if _, err := daemonclient.Do(ctx, s.d.env.Client(), http.MethodGet, everywhere, nil); err == nil {
		return "which every node has"
	}
	return ""
}

func (s *imageSources) registryHas(ctx context.Context, name string) bool {
	return s.d.env.ResolveImages(ctx, map[string]string{name: s.d.login(name)})[name] != ""
}

// kernelNames has the architectures that kernels and images call differently, and that package platforms lacks.
var kernelNames = map[string]string{
	"armv6l": "arm/v6", "armv7l": "arm/v7", "armv8l": "arm/v7", "i586": "386", "i686": "386", "loongarch64": "loong64",
}

// platformsFor returns the platforms of the nodes that meet a service's constraints, or of all if none does. Nodes that
// are down or drained count, so that the image does not change with them. This machine's architecture is last: that
// build keeps the image's name in the user's Docker.
func platformsFor(nodes []swarm.Node, p *swarm.Placement) (found []string) {
	constraints, _ := scheduler.ParseConstraints(cmp.Or(p, &swarm.Placement{}).Constraints) // the check reports it
	for _, n := range nodes {
		has := n.Description.Platform
		fails := func(c scheduler.Constraint) bool { return !c.Matches(&cluster.Node{Node: n, Role: n.Spec.Role}) }
		parsed, err := platforms.Parse(has.OS + "/" + cmp.Or(kernelNames[has.Architecture], has.Architecture))
		if err == nil && !slices.ContainsFunc(constraints, fails) { // a node that has just joined has no platform
			found = appendNew(found, platforms.Format(parsed))
		}
	}
	own := "linux/" + runtime.GOARCH
	switch {
	case found == nil && len(constraints) > 0:
		return platformsFor(nodes, nil)
	case found == nil:
		return []string{own}
	}
	key := func(platform string) string { return fmt.Sprint(platform == own, platform) }
	slices.SortFunc(found, func(a, b string) int { return strings.Compare(key(a), key(b)) })
	return found
}
