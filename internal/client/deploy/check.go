package deploy

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
)

// This file has the preflight check of "stack deploy": the leader validates all specs without storing them.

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
