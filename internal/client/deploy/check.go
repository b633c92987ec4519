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
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
)

// This file has the preflight check of "stack deploy": the leader validates all specs without storing them, and each
// problem is reported with its position in the Compose file.

// addProblems turns the problems that would abort the deployment halfway into refusals.
func (p *planner) addProblems() {
	for _, problem := range slices.Concat(p.problems, p.lostSettings(), p.imageProblems) {
		switch located := p.locate(problem); {
		case !problem.Warning:
			p.refuse(located)
		case problem.Kind == "image": // an unchecked image is this command's risk
			p.warn("%v", located)
		default:
			prefix := strings.TrimSuffix(located.Error(), problem.Message)
			p.addNote(note{prefix: prefix, subject: problem.Name, text: problem.Message})
		}
	}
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
func (f *facts) checkRequests() (requests []api.CheckRequest, problems []api.Problem) {
	fits := func(kind, name string, spec any) bool {
		message := sizeProblem(spec)
		if message != "" {
			problems = append(problems, api.Problem{Kind: kind, Name: name, Message: message})
		}
		return message == ""
	}
	all := api.CheckRequest{Networks: f.specs.Networks, Rename: f.oldNames, Placement: &f.placement}
	all.Freed = f.freedBridges()
	for _, step := range f.steps(f.waves) {
		if step.releasesPorts { // the old bind sources no longer matter
			c := *step.spec.TaskTemplate.ContainerSpec
			c.Mounts, step.spec.TaskTemplate.ContainerSpec = nil, &c
		}
		if fits("service", step.spec.Name, step.spec) {
			all.Services = append(all.Services, step.spec)
		}
	}
	for _, svc := range f.pruned() {
		all.Remove = append(all.Remove, svc.ID)
	}
	requests = []api.CheckRequest{all}
	for one := range slices.Chunk(f.specs.Secrets, 1) {
		if fits("secret", one[0].Name, one[0]) {
			requests = append(requests, api.CheckRequest{Secrets: one})
		}
	}
	for one := range slices.Chunk(f.specs.Configs, 1) {
		if fits("config", one[0].Name, one[0]) {
			requests = append(requests, api.CheckRequest{Configs: one})
		}
	}
	return requests, problems
}

// checkWithLeader gets the stack's problems and placement groups.
func (d *deployment) checkWithLeader(ctx context.Context) error {
	requests, problems := d.checkRequests()
	for _, req := range requests {
		body, err := json.Marshal(req)
		if err != nil { // the specifications have no other floating-point number
			return fmt.Errorf("cannot check the stack: %w; "+
				"set each max_failure_ratio in the Compose files to a number from 0 to 1", err)
		}
		if len(body) > maxCheckBytes {
			return fmt.Errorf("%s: services: the definitions total more than %d MiB; split the stack",
				d.stack.Position("services"), maxCheckBytes>>20)
		}
		// The leader may have changed during a build.
		if d.leader, err = daemonclient.Check(ctx, d.env.Client(), req); err != nil {
			return fmt.Errorf("cannot check the stack: %w", advice.FailedRead(err))
		}
		problems = append(problems, d.leader.Problems...)
		if req.Placement != nil {
			d.setGroups(d.leader.Groups)
		}
	}
	for _, p := range problems {
		apierror.Remember(apierror.Error{Message: p.Message, Code: p.Code, Advice: p.Advice})
	}
	var err error
	d.problems, err = d.findNewContent(ctx, problems)
	return err
}

func (d *deployment) checkImages(ctx context.Context) error {
	d.digests, d.hasDigests = d.queryRegistries(ctx), true
	d.findUnavailableImages(ctx)
	d.imageProblems = d.missingImages(ctx)
	return ctx.Err()
}

const tooLarge = "the content is too large"

// sizeLimits are the daemon's limits, by kind of object.
var sizeLimits = map[string]string{"secret": "500 KiB", "config": "1000 KiB", "service": "4 MiB"}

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
		if seen[key] || slices.Contains(d.unbuilt, image) || (isAvailable || mayComeLater) && !mayHideAnother {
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
func (f *facts) locate(p api.Problem) error {
	key := f.key(p.Name)
	if p.Kind != "service" && p.Kind != "image" {
		key = f.stack.KeyOf(f.name, p.Kind+"s", p.Name)
	}
	if _, text, ok := strings.Cut(p.Message, " desc = "); ok {
		p.Message = text
	}
	refusal := &apierror.Error{Message: p.Message, Code: p.Code, Advice: p.Advice}
	switch {
	case p.Message == tooLarge:
		return fmt.Errorf("%s: %ss.%s: %s: a %s must be smaller than %s; put large data into an image or a volume",
			f.stack.Position(p.Kind+"s", key), p.Kind, key, p.Message, p.Kind, sizeLimits[p.Kind])
	case p.Kind == "image":
		return fmt.Errorf("%s: services.%s.image: %s", f.stack.Position("services", key, "image"), key, p.Message)
	case apierror.BadName.Describes(refusal), apierror.NameTooLong.Describes(refusal):
		p.Message += fmt.Sprintf(": %q", p.Name)
	case apierror.OnlyLabels.Describes(refusal): // explainChangedContent looks for the new text
		return fmt.Errorf("%s: %ss.%s: %s %s exists with other content",
			f.stack.Position(p.Kind+"s", key), p.Kind, key, p.Kind, p.Name)
	}
	return f.stack.LocateField(p.Message, p.Field, p.Kind+"s", key)
}

// checkOldEngine refuses the keys that would get lost because the daemon offers the API version of an old engine.
func (p *planner) checkOldEngine() {
	version := p.apiVersion
	for _, spec := range p.declared {
		c := spec.TaskTemplate.ContainerSpec
		require := func(isSet bool, key, api string, engine int) {
			if isSet && versions.LessThan(version, api) {
				p.refuseKey(fmt.Sprintf("needs Docker Engine %d (API %s), but this node has API %s; "+
					"upgrade its engine, or remove the setting", engine, api, version), "services", p.key(spec.Name), key)
			}
		}
		lacksSeccomp := c.Privileges.Seccomp != nil && c.Privileges.Seccomp.Mode == swarm.SeccompModeUnconfined
		require(lacksSeccomp || c.Privileges.AppArmor != nil, "security_opt", "1.44", 25)
		hasExec := func(m mount.Mount) bool { return m.TmpfsOptions != nil && len(m.TmpfsOptions.Options) > 0 }
		require(slices.ContainsFunc(c.Mounts, hasExec), "tmpfs.exec", "1.46", 27)
		require(c.OomScoreAdj != 0, "oom_score_adj", "1.46", 27)
		if c.Healthcheck != nil && c.Healthcheck.StartInterval != 0 && versions.LessThan(version, "1.44") {
			p.note(spec, "healthcheck.start_interval", // the first checks only come later
				"ignored: needs Docker Engine 25 (API 1.44); this node has API "+version)
		}
	}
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
