package deploy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/registry"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/api/types/versions"
	"github.com/docker/docker/client"
	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/daemonclient"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
)

// This file has the preflight check of "stack deploy": the leader validates all specs without storing them, and each
// problem is reported with its position in the Compose file. The functions named lost... find settings that a leader
// with an older miniswarm would silently ignore.

// check validates the stack, to find the errors that would otherwise abort the deployment halfway.
func (d *deployment) check(ctx context.Context, steps []deployStep) error {
	d.noteOldEngine(d.specs.Services)
	d.noteHealthCheckHosts()
	problems, err := d.checkWithLeader(ctx, steps)
	if advice.ManagersTimedOut(err) {
		return advice.Add(fmt.Errorf("cannot check the stack: %w", advice.FailedRead(err)),
			"%s Run 'miniswarm doctor', then deploy again.", d.leftBehind())
	}
	if err != nil {
		return advice.Add(err, "%s", d.leftBehind())
	}
	found := d.queryRegistries(ctx)
	var errs []error
	for _, p := range append(problems, d.missingImages(ctx, found)...) {
		switch {
		case !p.Warning:
			errs = append(errs, d.locate(p))
		case p.Kind == "image", d.release.notes.isNew(p.Name, p.Message): // an unchecked image is this command's risk
			fmt.Fprintln(d.env.Err(), d.locate(p))
		}
	}
	if len(errs) > 0 {
		return advice.Add(errors.Join(errs...), "%s", d.leftBehind())
	}
	return ctx.Err()
}

// The daemon's limits for the request that creates one object, and for the check of all services.
const maxObjectBytes, maxCheckBytes = 4 << 20, 64 << 20

// sizeProblem says why an object is too large to be sent, or returns "".
func sizeProblem(spec any) string {
	size := func(v any) int {
		body, _ := json.Marshal(v) // checkWithLeader reports an error
		return len(body)
	}
	if size(spec) <= maxObjectBytes {
		return ""
	}
	if service, ok := spec.(swarm.ServiceSpec); ok && size(service.EndpointSpec) > maxObjectBytes/2 {
		return fmt.Sprintf("too many published ports: %d do not fit into one service; "+
			"publish fewer, or use network_mode: host", len(service.EndpointSpec.Ports))
	}
	return tooLarge
}

// checkRequests has a request for each secret and config, and one for the rest, which may conflict with each other. It
// leaves out the objects that are too large to be sent.
func (d *deployment) checkRequests(steps []deployStep) (requests []api.CheckRequest, problems []api.Problem) {
	fits := func(kind, name string, spec any) bool {
		message := sizeProblem(spec)
		if message != "" {
			problems = append(problems, api.Problem{Kind: kind, Name: name, Message: message})
		}
		return message == ""
	}
	all := api.CheckRequest{Networks: d.specs.Networks, Rename: d.oldNames, Placement: &d.placement}
	for _, step := range steps {
		if step.releasesPorts { // the old bind sources no longer matter
			c := *step.spec.TaskTemplate.ContainerSpec
			c.Mounts, step.spec.TaskTemplate.ContainerSpec = nil, &c
		}
		if fits("service", step.spec.Name, step.spec) {
			all.Services = append(all.Services, step.spec)
		}
	}
	for _, svc := range d.pruned() {
		all.Remove = append(all.Remove, svc.ID)
	}
	// An empty request comes first: a daemon without the route may close the connection during a large one.
	requests = []api.CheckRequest{{}, all}
	for one := range slices.Chunk(d.specs.Secrets, 1) {
		if fits("secret", one[0].Name, one[0]) {
			requests = append(requests, api.CheckRequest{Secrets: one})
		}
	}
	for one := range slices.Chunk(d.specs.Configs, 1) {
		if fits("config", one[0].Name, one[0]) {
			requests = append(requests, api.CheckRequest{Configs: one})
		}
	}
	return requests, problems
}

func (d *deployment) checkWithLeader(ctx context.Context, steps []deployStep) ([]api.Problem, error) {
	requests, problems := d.checkRequests(steps)
	var leader cluster.FeatureLevel
	for _, req := range requests {
		body, err := json.Marshal(req)
		if err != nil { // the specifications have no other floating-point number
			return nil, fmt.Errorf("cannot check the stack: %w; "+
				"set each max_failure_ratio in the Compose files to a number from 0 to 1", err)
		}
		if len(body) > maxCheckBytes {
			return nil, fmt.Errorf("%s: services: the definitions total more than %d MiB; split the stack",
				d.stack.Position("services"), maxCheckBytes>>20)
		}
		response, err := daemonclient.Check(ctx, d.env.Client(), req)
		if refusal, ok := errors.AsType[*daemonclient.RefusalError](err); ok && refusal.Status == http.StatusNotFound {
			break // an earlier release checks each object when it is created
		}
		if err != nil {
			return nil, fmt.Errorf("cannot check the stack: %w", err)
		}
		problems, leader = append(problems, response.Problems...), response.FeatureLevel
		d.hasBaselines, d.keepsReplicaData = response.Baselines, response.ImplicitData
		d.hasInitServices = response.InitServices
		if req.Placement != nil {
			d.setGroups(response.Groups)
		}
	}
	if leader <= cluster.BaseFeatureLevel && versions.LessThan(d.env.Client().ClientVersion(), "1.44") {
		problems = append(problems, lostSecurityOptions(d.specs.Services)...)
	}
	if leader <= cluster.BaseFeatureLevel {
		problems = append(problems, lostAliases(d.specs.Services)...)
	}
	problems = append(problems, lostDomains(leader, d.specs.Services)...)
	problems = append(problems, lostDiscovery(leader, d.specs.Services)...)
	return d.findNewContent(ctx, problems)
}

// lostSecurityOptions names the services that an old leader would store less confined than written, if the request has
// an API version below 1.44.
func lostSecurityOptions(services []swarm.ServiceSpec) (problems []api.Problem) {
	for _, spec := range services {
		p := spec.TaskTemplate.ContainerSpec.Privileges
		if p != nil && (p.NoNewPrivileges || p.Seccomp != nil && p.Seccomp.Mode == swarm.SeccompModeCustom) {
			problems = append(problems, api.Problem{Kind: "service", Name: spec.Name, Message: "security_opt would " +
				"be lost, and the service less confined than written: upgrade miniswarm on the managers, " +
				"or deploy on a node with Docker Engine 25 or later"})
		}
	}
	return problems
}

const tooLarge = "the content is too large"

// sizeLimits are the daemon's limits, by kind of object.
var sizeLimits = map[string]string{"secret": "500 KiB", "config": "1000 KiB", "service": "4 MiB"}

// missingImages returns the new images that no node has or can pull, each with its first service. An image that could
// not be checked gets a warning. found has the images that are known to be in their registries.
func (d *deployment) missingImages(ctx context.Context, found map[string]bool) []api.Problem {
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
		if found[image] || seen[key] || image == old.Spec.Labels[compose.LabelImage] ||
			slices.Contains(d.unbuilt, image) || !exists && !isScheduled && (isOff || d.ResolveImage == "never") {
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

// locate returns a problem with its file, line and key.
func (d *deployment) locate(p api.Problem) error {
	key := d.key(p.Name)
	if p.Kind != "service" && p.Kind != "image" {
		key = d.stack.KeyOf(d.name, p.Kind+"s", p.Name)
	}
	if _, text, ok := strings.Cut(p.Message, " desc = "); ok {
		p.Message = text
	}
	refusal := &apierror.Error{Message: p.Message, Code: p.Code, Advice: p.Advice}
	apierror.Remember(*refusal)
	switch {
	case p.Message == tooLarge:
		return fmt.Errorf("%s: %ss.%s: %s: a %s must be smaller than %s; put large data into an image or a volume",
			d.stack.Position(p.Kind+"s", key), p.Kind, key, p.Message, p.Kind, sizeLimits[p.Kind])
	case p.Kind == "image":
		return fmt.Errorf("%s: services.%s.image: %s", d.stack.Position("services", key, "image"), key, p.Message)
	case apierror.BadName.Caused(refusal), apierror.NameTooLong.Caused(refusal):
		p.Message += fmt.Sprintf(": %q", p.Name)
	case apierror.OnlyLabels.Caused(refusal): // explainChangedContent looks for the new text
		return fmt.Errorf("%s: %ss.%s: %s %s exists with other content",
			d.stack.Position(p.Kind+"s", key), p.Kind, key, p.Kind, p.Name)
	}
	return d.stack.LocateField(p.Message, p.Field, p.Kind+"s", key)
}

// noteOldEngine names the keys that get lost because the daemon offers the API version of an old engine.
func (d *deployment) noteOldEngine(services []swarm.ServiceSpec) {
	var notes []note
	version := d.env.Client().ClientVersion()
	for _, spec := range services {
		c, name := spec.TaskTemplate.ContainerSpec, d.key(spec.Name)
		note := func(isSet bool, key, api string, engine int) {
			if isSet && versions.LessThan(version, api) {
				text := fmt.Sprintf("ignored: needs Docker Engine %d (API %s); this node has API %s", engine, api, version)
				notes = append(notes, d.noteAt(text, "services", name, key))
			}
		}
		p := c.Privileges
		note(c.Healthcheck != nil && c.Healthcheck.StartInterval != 0, "healthcheck.start_interval", "1.44", 25)
		isUnconfined := p.AppArmor != nil || p.Seccomp != nil && p.Seccomp.Mode == swarm.SeccompModeUnconfined
		note(isUnconfined, "security_opt", "1.44", 25)
		hasExec := func(m mount.Mount) bool { return m.TmpfsOptions != nil && len(m.TmpfsOptions.Options) > 0 }
		note(slices.ContainsFunc(c.Mounts, hasExec), "tmpfs.exec", "1.46", 27)
		note(c.OomScoreAdj != 0, "oom_score_adj", "1.46", 27)
	}
	d.printNewNotes(notes...)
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
	case refused && refusal.Status == http.StatusNotFound: // an earlier release has no such check
		return nil, nil
	}
	return nil, fmt.Errorf("cannot check whether image %s exists: %w", query.Get("image"), advice.FailedRead(err))
}
