package engineapi

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/dryrun"
	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/stack/grouping"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/apiversion"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/mountcheck"
)

// This file has the preflight check of 'stack deploy'. It validates all secrets, configs, networks and services of a
// deployment against a simulated copy of the cluster, so that the client gets all problems at once, before anything
// changes. A restricted request is one made with a deploy key; to admit a change is to authorize it.

// checkObjects responds with the problems of all objects of a deployment. It stores nothing.
func checkObjects(c Manager, w http.ResponseWriter, r *http.Request, req api.CheckRequest) error {
	snap, err := c.Read(r.Context())
	if err != nil {
		return err
	}
	check := objectCheck{snap: snap, isEmpty: asksIfEmpty(r.Context(), c), problems: []api.Problem{}}
	for _, spec := range req.Secrets {
		if err := admitContent(r, snap, &cluster.Secret{Secret: swarm.Secret{Spec: spec}}); err != nil {
			check.add("secret", spec.Name, err)
		} else if old := objectNamed[*cluster.Secret](snap, cluster.KindSecret, spec.Name); old != nil {
			check.add("secret", spec.Name, checkOnlyLabels(old.Spec.Name, spec.Name, old.Spec.Data, spec.Data))
		} else {
			check.add("secret", spec.Name, validateSecret(r, spec))
		}
	}
	for _, spec := range req.Configs {
		if err := admitContent(r, snap, &cluster.Config{Config: swarm.Config{Spec: spec}}); err != nil {
			check.add("config", spec.Name, err)
		} else if old := objectNamed[*cluster.Config](snap, cluster.KindConfig, spec.Name); old != nil {
			check.add("config", spec.Name, checkOnlyLabels(old.Spec.Name, spec.Name, old.Spec.Data, spec.Data))
		} else {
			check.add("config", spec.Name, validateConfig(r, spec))
		}
	}
	if len(req.Networks)+len(req.Services) > 0 {
		if check.renamed, err = withNewNames(snap, &req); err != nil {
			return err
		}
		check.formGroups(r, &req)
		valid, err := check.apply(r, &req)
		if err != nil {
			return err
		}
		// A deploy key learns nothing of the services and volumes that it may not deploy.
		if restricted(r) && len(valid) < len(req.Services) {
			check.groups, check.groupProblems = nil, nil
		}
		check.problems = append(check.problems, check.groupProblems...)
		check.problems = append(check.problems, mountcheck.BindSources(r.Context(), c.Dial, snap, valid)...)
		check.problems = append(check.problems, mountcheck.ExternalVolumes(r.Context(), c.Dial, check.renamed, valid)...)
		if i := slices.IndexFunc(valid, func(s swarm.ServiceSpec) bool { return cluster.HasDomain(s.Labels) }); i >= 0 {
			check.add("service", valid[i].Name, checkProxyPorts(r.Context(), c, valid[i]))
		}
	}
	httpapi.WriteJSON(w, http.StatusOK, api.CheckResponse{
		FeatureLevel: cluster.CurrentFeatureLevel,
		Problems:     check.problems,
		Groups:       check.groups,
		HostPID:      hostPIDSupport(snap, r),
	}.ForPreviousRelease())
	return nil
}

// objectCheck collects the problems of one request.
type objectCheck struct {
	snap     *cluster.Snapshot
	problems []api.Problem
	// renamed is snap with the new names of the services that the request renames.
	renamed *cluster.Snapshot
	// groups and groupProblems are the result of formGroups.
	groups        map[string]string
	groupProblems []api.Problem
	isEmpty       func(volumeplace.Place) bool
}

// withNewNames returns a cluster in which the services that a request renames are found by their new names.
func withNewNames(snap *cluster.Snapshot, req *api.CheckRequest) (*cluster.Snapshot, error) {
	if len(req.Rename) == 0 {
		return snap, nil
	}
	world := dryrun.New(snap, time.Now()).World
	for _, spec := range req.Services {
		old := world.Snapshot().ServiceNamed(req.Rename[spec.Name])
		if old == nil || !specs.MayRename(&old.Spec, &spec) || specs.CheckImmutable(world.Snapshot(), old, spec) != nil {
			continue // it is checked as a new service
		}
		renamed := *old
		renamed.Spec.Name = spec.Name
		if err := world.Commit(cluster.UpdateOf(&renamed)); err != nil {
			return nil, fmt.Errorf("check the new name %s: %w", spec.Name, err)
		}
	}
	return world.Snapshot(), nil
}

// formGroups gives the services of the request their placement groups, if it asks for them.
func (c *objectCheck) formGroups(r *http.Request, req *api.CheckRequest) {
	if req.Placement == nil {
		return
	}
	d := grouping.Deployment{
		Services: req.Services, StackPlacement: *req.Placement, Removed: req.Remove, Restricted: restricted(r),
	}
	result := grouping.Assign(c.renamed, d, time.Now())
	for i, spec := range req.Services {
		req.Services[i] = grouping.WithLabel(spec, result.Labels[spec.Name])
	}
	c.groups, c.groupProblems = result.Labels, result.Problems
}

func (c *objectCheck) add(kind, name string, err error) {
	if err != nil {
		e := apierror.Of(err)
		c.problems = append(c.problems,
			api.Problem{Kind: kind, Name: name, Message: e.Message, Code: e.Code, Field: e.Field, Advice: e.Advice})
	}
}

// apply makes the changes in a copy of the cluster, so that it also finds objects that conflict with each other. It
// returns the services that are accepted.
func (c *objectCheck) apply(r *http.Request, req *api.CheckRequest) (valid []swarm.ServiceSpec, err error) {
	sim := dryrun.New(c.snap, time.Now())
	sim.IsEmpty, sim.Canary = c.isEmpty, specs.CanaryRequest{IsSet: true, InRelease: true}
	admitIn(sim, r, true) // the request has no registry credentials, so the registries are queried later
	if err := sim.Apply(&dryrun.Request{Remove: req.Remove}); err != nil {
		return nil, err
	}
	if err := sim.Free(req.Freed); err != nil {
		return nil, err
	}
	refused := make(map[string]bool) // by the name of the network
	for _, n := range req.Networks {
		_, seen := refused[n.Name]
		if old := c.snap.NetworkNamed(n.Name); !seen && (old == nil || !inSameStack(old.Spec.Labels, n.Labels)) {
			err := sim.Apply(&dryrun.Request{Networks: []network.CreateRequest{n}})
			refused[n.Name] = err != nil
			c.add("network", n.Name, err)
		}
	}
	planned := make(map[string]bool)
	for _, spec := range req.Services {
		if err := r.Context().Err(); err != nil {
			return nil, err
		}
		specs.KeepCount(&spec, c.deployed(spec))
		err := specs.Normalize(&spec, apiversion.Of(r))
		if err == nil {
			err = sim.Apply(c.serviceRequest(spec, planned))
		}
		if err == nil {
			valid = append(valid, spec)
		} else if unknown, ok := errors.AsType[*specs.UnknownNetworkError](err); !ok || !refused[unknown.Name] {
			c.add("service", spec.Name, err)
		}
	}
	return valid, nil
}

// deployed returns the service that a spec updates, or nil.
func (c *objectCheck) deployed(spec swarm.ServiceSpec) *cluster.Service {
	if old := c.renamed.ServiceNamed(spec.Name); old != nil && inSameStack(old.Spec.Labels, spec.Labels) {
		return old
	}
	return nil
}

// serviceRequest returns the change of a service, after the secrets and configs that neither exist nor are planned.
func (c *objectCheck) serviceRequest(spec swarm.ServiceSpec, planned map[string]bool) *dryrun.Request {
	req := &dryrun.Request{Services: []dryrun.Service{{Spec: spec}}}
	if old := c.deployed(spec); old != nil {
		req.Services[0].ID = old.ID
		req.Services[0].Spec.TaskTemplate.ForceUpdate = old.Spec.TaskTemplate.ForceUpdate // a deployment keeps it
	}
	plan := func(list *[]dryrun.Object, id, name string) string {
		if !planned[id] {
			planned[id], *list = true, append(*list, dryrun.Object{ID: id, Name: name})
		}
		return id
	}
	for _, ref := range spec.TaskTemplate.ContainerSpec.Secrets {
		if old := objectNamed[*cluster.Secret](c.snap, cluster.KindSecret, ref.SecretName); old != nil {
			ref.SecretID = old.ID
		} else {
			ref.SecretID = plan(&req.Secrets, "secret-"+ref.SecretName, ref.SecretName)
		}
	}
	for _, ref := range spec.TaskTemplate.ContainerSpec.Configs {
		if old := objectNamed[*cluster.Config](c.snap, cluster.KindConfig, ref.ConfigName); old != nil {
			ref.ConfigID = old.ID
		} else {
			ref.ConfigID = plan(&req.Configs, "config-"+ref.ConfigName, ref.ConfigName)
		}
	}
	return req
}

func inSameStack(a, b map[string]string) bool {
	return a[cluster.LabelStack] == b[cluster.LabelStack]
}

// objectNamed returns the object with that name, or nil. Unlike objects.Find, it does not match id prefixes.
func objectNamed[T cluster.Object](snap *cluster.Snapshot, k cluster.Kind, name string) (found T) {
	for _, o := range snap.Matches(k, name) {
		if strings.EqualFold(o.ObjectName(), name) {
			found, _ = o.(T)
		}
	}
	return found
}

// hostPIDSupport returns [api.CheckResponse.HostPID]. It only informs the client: admission and the nodes decide.
func hostPIDSupport(snap *cluster.Snapshot, r *http.Request) api.HostPID {
	if restricted(r) {
		return api.HostPID{Denied: true}
	}
	support := api.HostPID{}
	for n := range snap.Nodes() {
		if cluster.Allowed(n).Privileged {
			support.Nodes = append(support.Nodes, n.ID)
		}
	}
	return support
}

// locateSources responds with the nodes that have the host paths and volumes of a deployment.
func locateSources(c Manager, w http.ResponseWriter, r *http.Request, req api.SourcesRequest) error {
	snap, err := c.Read(r.Context())
	if err != nil {
		return err
	}
	return reply(w, http.StatusOK, mountcheck.Locate(r.Context(), c.Dial, snap, req))
}
