package deploy

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"github.com/docker/docker/api/types/registry"
	"github.com/docker/docker/client"
	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
)

// This file checks that the nodes can get the images of a stack.

func (d *deployment) checkImages(ctx context.Context) error {
	d.digests, d.hasDigests = d.queryRegistries(ctx), true
	d.findUnavailableImages(ctx)
	d.imageProblems = d.missingImages(ctx)
	return ctx.Err()
}

// missingImages returns the new images that no node has or can pull, and the pushed ones that hide another in a
// registry, each with its first service. An image that could not be checked gets a warning.
func (d *deployment) missingImages(ctx context.Context) []api.Problem {
	services := d.specs.Services
	problems, seen := make([]api.Problem, len(services)), make(map[[2]string]bool)
	var g errgroup.Group
	g.SetLimit(daemonclient.ParallelRequests(d.env.Host()))
	for i, spec := range services {
		image := spec.TaskTemplate.ContainerSpec.Image
		mode := spec.Mode.Replicated
		isOff := mode != nil && mode.Replicas != nil && *mode.Replicas == 0
		isScheduled := spec.Labels[cluster.LabelSchedule] != "" // the daemon would refuse it halfway
		old, exists := d.deployed[spec.Name]
		key := [2]string{image, old.ID} // each deployed service may have its own stored credentials
		isAvailable := d.digests[image] != "" || image == old.Spec.Labels[compose.LabelImage]
		mayHideAnother := d.isPushed(spec) && !d.keepsImage(spec)
		needsNoRegistry := isOff || d.ResolveImage == "never"
		mayComeLater := !exists && !isScheduled && needsNoRegistry
		needsCheck := mayHideAnother || !isAvailable && !mayComeLater
		if !needsCheck || seen[key] || slices.Contains(d.unbuilt, image) {
			continue
		}
		seen[key] = true
		query, auth := url.Values{"image": {image}, "service": {old.ID}}, d.login(image)
		g.Go(func() error {
			if missing, err := checkImage(ctx, d.env.Client(), query, auth); missing != nil {
				problems[i] = api.Problem{Kind: "image", Name: spec.Name, Message: missing.Message}
			} else if err != nil && ctx.Err() == nil { // an image that is not known to be missing is deployed
				message := "deployed without a check: " + d.env.Describe(err)
				problems[i] = api.Problem{Kind: "image", Name: spec.Name, Message: message, Warning: true}
			}
			return nil
		})
	}
	_ = g.Wait() // no function returns an error
	var distinct []api.Problem
	for _, p := range problems {
		if p.Message != "" && !slices.ContainsFunc(distinct, func(q api.Problem) bool { return q.Message == p.Message }) {
			distinct = append(distinct, p)
		}
	}
	return distinct
}

// checkImage returns the daemon's refusal if no node has or can pull the image of the query. err means that the daemon
// could not be asked.
func checkImage(
	ctx context.Context, cl client.APIClient, query url.Values, auth string,
) (missing *daemonclient.RefusalError, err error) {
	header := make(http.Header)
	if auth != "" {
		header.Set(registry.AuthHeader, auth)
	}
	path := api.CheckImage.URL(query)
	response, err := daemonclient.Open(ctx, cl, http.MethodGet, path, header, nil)
	refusal, refused := errors.AsType[*daemonclient.RefusalError](err)
	switch {
	case err == nil:
		return nil, response.Close()
	case refused && refusal.Status == http.StatusUnprocessableEntity:
		return refusal, nil
	}
	return nil, fmt.Errorf("cannot check whether image %s exists: %w", query.Get("image"), advice.FailedRead(err))
}
