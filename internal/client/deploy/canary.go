package deploy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/docker/docker/client"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/advice"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/client/daemonclient"
	"github.com/miniswarm/miniswarm/internal/job/jobs"
	"github.com/miniswarm/miniswarm/internal/stack/compose"
)

// This file implements --canary. The leader decides whether each service can be split (specs.SetCanary).

// CanarySize is the value of --canary: how many replicas of a service get the new version. 0 stands for all.
type CanarySize int

// Set implements pflag.Value.
func (n *CanarySize) Set(text string) error {
	replicas, err := strconv.Atoi(text)
	if err != nil || replicas < 1 {
		return errors.New("use a number of replicas, such as 1")
	}
	*n = CanarySize(replicas)
	return nil
}

// Type implements pflag.Value.
func (n CanarySize) Type() string { return "uint" }

func (n CanarySize) String() string { return strconv.Itoa(int(n)) }

// Text returns the size with its unit.
func (n CanarySize) Text() string { return humanize.Count(int(n), "replica") }

// Announce returns a context whose updates and dry runs ask for the canary. A leader that knows none would update all
// replicas, so that is an error.
func (n CanarySize) Announce(ctx context.Context, cl client.APIClient) (context.Context, error) {
	if n > 0 {
		leader, err := daemonclient.Check(ctx, cl, api.CheckRequest{})
		if err != nil {
			return nil, advice.FailedRead(err)
		}
		if leader.FeatureLevel < cluster.FeatureCanary.Level {
			return nil, &cluster.FeatureLevelError{Feature: cluster.FeatureCanary, Nodes: []string{"the managers"}}
		}
	}
	return daemonclient.WithHeader(ctx, api.HeaderCanary, n.String()), nil
}

// CanarySteps returns the two ways on from a canary. rollback is the command that cancels it.
func CanarySteps(rollback string) string {
	return "To finish it, run this command again without --canary.\nTo cancel it, run 'miniswarm " + rollback + "'."
}

// checkCanary refuses the changes that have no replicas to split, but would affect those of the current version.
func (p *planner) checkCanary() {
	if p.Canary == 0 {
		return
	}
	refuse := func(why string) { p.refuse(fmt.Errorf("stack %s cannot have a canary: %s", p.name, why)) }
	if len(p.deployed) == 0 {
		refuse("it has no current version; deploy it without --canary first")
		return
	}
	for _, svc := range p.pruned() {
		refuse("the current version may need " + svc.Spec.Name + "; add --prune only when you finish the release")
	}
	awaited := p.awaitedMigrations()
	for _, spec := range p.specs.Services {
		_, exists := p.deployed[spec.Name]
		if isMigration := jobs.Is(spec.Mode) || slices.Contains(awaited, spec.Name); isMigration && !exists {
			refuse(spec.Name + " is a new migration or job, and its results would apply to both versions")
		}
	}
}

// rehearseCanary makes a silent dry run, so that no service changes if another one cannot be split.
func (d *deployment) rehearseCanary(ctx context.Context) error {
	if d.Canary == 0 {
		return nil
	}
	if edited := d.release.edits.edited; len(edited) > 0 {
		return fmt.Errorf("stack %s cannot have a canary: both versions would get the edits of the writable "+
			"directory %s; if no replica writes to it, mount it with :ro", d.name, d.release.edits.directories[edited[0]])
	}
	if d.DryRun {
		return nil
	}
	trial := *d
	trial.DryRun, trial.objects, trial.specs = true, maps.Clone(d.objects), &compose.Specs{}
	if err := copyJSON(trial.specs, d.specs); err != nil { // writing a service edits its spec
		return fmt.Errorf("cannot copy the services of stack %s: %w", d.name, err)
	}
	return d.env.Rehearse(func() error { return trial.planAndApply(ctx) })
}

func copyJSON(to, from any) error {
	data, err := json.Marshal(from)
	if err != nil {
		return err
	}
	return json.Unmarshal(data, to)
}
