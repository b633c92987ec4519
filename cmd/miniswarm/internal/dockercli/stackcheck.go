package dockercli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/docker/cli/cli/command"
	"github.com/docker/cli/cli/compose/convert"
	"github.com/docker/docker/api/types/registry"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/api/types/versions"
	"golang.org/x/sync/errgroup"

	"github.com/miniswarm/miniswarm/cmd/miniswarm/compose"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/advice"
	"github.com/miniswarm/miniswarm/cmd/miniswarm/internal/daemonclient"
)

// checkRequest is the body of POST /miniswarm/check.
type checkRequest struct {
	compose.Specs
	Remove []string
}

// objectProblem says why the cluster would refuse an object, or could not run it.
type objectProblem struct {
	Kind, Name, Message string
	Warning             bool
}

// check finds all that would end the deployment halfway. order has the keys of the services.
func (d *deployment) check(ctx context.Context, order []string) error {
	specs, err := d.stack.Specs(d.opts.Namespace)
	if err != nil {
		return err
	}
	d.noteOldEngine(specs.Services)
	problems, err := d.askCluster(ctx, d.checkRequests(specs, order))
	if err != nil {
		return err
	}
	var errs []error
	for _, p := range append(problems, d.missingImages(ctx, specs.Services)...) {
		if p.Warning {
			fmt.Fprintln(d.rc.Err(), d.locate(p))
		} else {
			errs = append(errs, d.locate(p))
		}
	}
	if len(errs) > 0 {
		return advice.Add(errors.Join(errs...), "Nothing was created or changed.")
	}
	return ctx.Err()
}

// checkRequests has a request for each secret and config, because together they may be too large for one.
func (d *deployment) checkRequests(specs *compose.Specs, order []string) []checkRequest {
	first := checkRequest{Specs: compose.Specs{Networks: specs.Networks}}
	byName := make(map[string]swarm.ServiceSpec)
	for _, spec := range specs.Services {
		byName[spec.Name] = spec
	}
	for _, key := range order {
		first.Services = append(first.Services, byName[d.opts.Namespace+"_"+key])
	}
	for _, svc := range d.pruned() {
		first.Remove = append(first.Remove, svc.ID)
	}
	requests := []checkRequest{first}
	for one := range slices.Chunk(specs.Secrets, 1) {
		requests = append(requests, checkRequest{Specs: compose.Specs{Secrets: one}})
	}
	for one := range slices.Chunk(specs.Configs, 1) {
		requests = append(requests, checkRequest{Specs: compose.Specs{Configs: one}})
	}
	return requests
}

func (d *deployment) askCluster(ctx context.Context, requests []checkRequest) (problems []objectProblem, err error) {
	const maxBody = 4 << 20 // of the daemon
	for _, req := range requests {
		body, err := json.Marshal(req)
		switch {
		case err != nil:
			return nil, fmt.Errorf("check the stack: %w", err)
		case len(body) <= maxBody:
		case req.Secrets != nil:
			return append(problems, objectProblem{Kind: "secret", Name: req.Secrets[0].Name, Message: tooLarge}), nil
		case req.Configs != nil:
			return append(problems, objectProblem{Kind: "config", Name: req.Configs[0].Name, Message: tooLarge}), nil
		default:
			fmt.Fprintln(d.rc.Err(), "The service definitions are too large to check in advance; skipping that check.")
			continue
		}
		body, err = daemonclient.Do(ctx, d.rc.Client(), http.MethodPost, "/miniswarm/check", bytes.NewReader(body))
		if refusal, ok := errors.AsType[*daemonclient.RefusalError](err); ok && refusal.Status == http.StatusNotFound {
			return nil, nil // an earlier release checks each object when it is created
		}
		var answer struct{ Problems []objectProblem }
		if err == nil {
			err = json.Unmarshal(body, &answer)
		}
		if err != nil {
			return nil, fmt.Errorf("check the stack: %w", err)
		}
		problems = append(problems, answer.Problems...)
	}
	return problems, nil
}

const tooLarge = "the content is too large; put it into an image or a volume"

// missingImages returns the new images that neither their registry nor any node has, each with its first service.
func (d *deployment) missingImages(ctx context.Context, services []swarm.ServiceSpec) []objectProblem {
	problems, seen := make([]objectProblem, len(services)), make(map[string]bool)
	var g errgroup.Group
	g.SetLimit(16)
	for i, spec := range services {
		image := spec.TaskTemplate.ContainerSpec.Image
		mode := spec.Mode.Replicated
		isOff := mode != nil && mode.Replicas != nil && *mode.Replicas == 0
		old, exists := d.deployed[spec.Name]
		if seen[image] || image == old.Spec.Labels[convert.LabelImage] ||
			!exists && (isOff || d.opts.ResolveImage == "never") {
			continue
		}
		seen[image] = true
		header := make(http.Header)
		if d.opts.SendRegistryAuth {
			auth, _ := command.RetrieveAuthTokenFromImage(d.rc.ConfigFile(), image) // the deployment reports an error
			header.Set(registry.AuthHeader, auth)
		}
		g.Go(func() error {
			path := "/miniswarm/images/check?image=" + url.QueryEscape(image)
			answer, err := daemonclient.Open(ctx, d.rc.Client(), http.MethodGet, path, header, nil)
			if err == nil {
				return answer.Close()
			}
			r, ok := errors.AsType[*daemonclient.RefusalError](err)
			if ok && r.Status == http.StatusUnprocessableEntity {
				problems[i] = objectProblem{Kind: "image", Name: spec.Name, Message: r.Message}
			}
			return err
		})
	}
	_ = g.Wait() // an image that is not known to be missing is deployed
	return slices.DeleteFunc(problems, func(p objectProblem) bool { return p.Message == "" })
}

// locate returns a problem with its file, line and key.
func (d *deployment) locate(p objectProblem) error {
	namespace := convert.NewNamespace(d.opts.Namespace)
	key := namespace.Descope(p.Name)
	named := func(kind, k, name string) {
		if kind == p.Kind && name == p.Name {
			key = k
		}
	}
	for k, o := range d.stack.Config.Networks {
		named("network", k, o.Name)
	}
	for k, o := range d.stack.Config.Secrets {
		named("secret", k, o.Name)
	}
	for k, o := range d.stack.Config.Configs {
		named("config", k, o.Name)
	}
	if _, text, ok := strings.Cut(p.Message, " desc = "); ok {
		p.Message = text
	}
	switch {
	case p.Kind == "image":
		return fmt.Errorf("%s: services.%s.image: %s", d.stack.Position("services", key, "image"), key, p.Message)
	case strings.HasPrefix(p.Message, "name must be"):
		p.Message += fmt.Sprintf(": %q", p.Name)
	case strings.HasPrefix(p.Message, "only updates to Labels"): // explainChangedContent looks for this text
		p.Message = fmt.Sprintf("failed to update %s %s: %s", p.Kind, p.Name, p.Message)
	}
	return d.stack.Locate(p.Message, p.Kind+"s", key)
}

// noteOldEngine names the keys that get lost because the daemon offers the API version of an old engine.
func (d *deployment) noteOldEngine(services []swarm.ServiceSpec) {
	version := d.rc.Client().ClientVersion()
	for i, spec := range services {
		c, name := spec.TaskTemplate.ContainerSpec, d.stack.Config.Services[i].Name
		note := func(isSet bool, key, api string, engine int) {
			if isSet && versions.LessThan(version, api) {
				fmt.Fprintf(d.rc.Err(),
					"%s: services.%s.%s: ignored: needs Docker Engine %d (API %s); this node has API %s\n",
					d.stack.Position("services", name, key), name, key, engine, api, version)
			}
		}
		p := c.Privileges
		note(c.Healthcheck != nil && c.Healthcheck.StartInterval != 0, "healthcheck.start_interval", "1.44", 25)
		note(p.NoNewPrivileges || p.Seccomp != nil || p.AppArmor != nil, "security_opt", "1.44", 25)
		note(c.OomScoreAdj != 0, "oom_score_adj", "1.46", 27)
	}
}

// releasePortsFirst splits waves so that a service gives up a published port before another service takes it.
func (d *deployment) releasePortsFirst(waves [][]string) (split [][]string) {
	wants := make(map[uint32][]string)
	for _, svc := range d.stack.Config.Services {
		for _, p := range svc.Ports {
			wants[p.Published] = append(wants[p.Published], svc.Name)
		}
	}
	for _, wave := range waves {
		var first, rest []string
		for _, key := range wave {
			passesOn := func(p swarm.PortConfig) bool {
				return wants[p.PublishedPort] != nil && !slices.Contains(wants[p.PublishedPort], key)
			}
			e := d.deployed[d.opts.Namespace+"_"+key].Spec.EndpointSpec
			if e != nil && slices.ContainsFunc(e.Ports, passesOn) {
				first = append(first, key)
			} else {
				rest = append(rest, key)
			}
		}
		split = append(split, first, rest)
	}
	return slices.DeleteFunc(split, func(wave []string) bool { return wave == nil })
}
