package deploy

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/daemonclient"
)

// findRenames lists the services that the files have renamed under their new names, so that they are updated instead of
// being pruned and created. See [specs.Renames].
func (d *deployment) findRenames(ctx context.Context) error {
	d.oldNames = nil
	var deployed []swarm.ServiceSpec
	for _, svc := range d.deployed {
		deployed = append(deployed, svc.Spec)
	}
	oldNames := specs.Renames(deployed, d.specs.Services)
	if !d.Prune || len(oldNames) == 0 {
		return nil
	}
	leader, err := daemonclient.Check(ctx, d.env.Client(), api.CheckRequest{})
	refusal, refused := errors.AsType[*daemonclient.RefusalError](err)
	if lacksRoute := refused && refusal.Status == http.StatusNotFound; err != nil && !lacksRoute {
		return fmt.Errorf("cannot check the stack: %w", err)
	}
	if leader.FeatureLevel < specs.FeatureRename.Level {
		return nil
	}
	d.oldNames = oldNames
	for name, oldName := range oldNames {
		svc := d.deployed[oldName]
		svc.Spec.Name = name
		d.deployed[name] = svc
		delete(d.deployed, oldName)
	}
	return nil
}

// printRenames names the services that are renamed, and warns of domains that move without a rename.
func (d *deployment) printRenames() {
	pruned := d.pruned()
	for _, spec := range d.specs.Services {
		if oldName, isRenamed := d.oldNames[spec.Name]; isRenamed {
			fmt.Fprintf(d.env.Err(), "Service %s has the domain of %s, so that service is renamed and updated.\n",
				spec.Name, oldName)
		}
		for _, old := range pruned {
			if specs.ShareDomain(&old.Spec, &spec) {
				fmt.Fprintf(d.env.Err(), "Service %s is removed first, so its domain is down until %s is ready.\n",
					old.Spec.Name, spec.Name)
			}
		}
	}
}
