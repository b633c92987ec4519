package engineapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/dryrun"
	"github.com/miniswarm/miniswarm/internal/admission/objects"
	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/base/humanize"
	"github.com/miniswarm/miniswarm/internal/simulate"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/apiversion"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/imagecheck"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/localengine"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/servicetable"
)

// These endpoints serve dry runs: they apply a change to a world, a simulated copy of the cluster, run the real planner
// on it, and report what would happen. A dry run is validated and authorized (admitted) like the real request.

const (
	// maxDryRunSteps limits how far a dry run simulates.
	maxDryRunSteps = 10_000
	// maxDryRunTasks limits the tasks of the cluster and of the change: a dry run reads them all.
	maxDryRunTasks = 500_000
)

// asDryRun replaces the usual response to a timeout, which warns that the change may have been made.
func asDryRun(e endpoint) endpoint {
	return func(c Manager, w http.ResponseWriter, r *http.Request) error {
		err := e(c, w, r)
		if !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
		status, _ := httpapi.StatusOf(err)
		return apierror.New(status, "the dry run did not finish in time, and nothing was changed; "+
			"try a smaller change, or check the managers with 'miniswarm doctor'")
	}
}

// dryRun tells what a change of services would do. Nothing is stored.
func (s *Server) dryRun(c Manager, w http.ResponseWriter, r *http.Request, req dryrun.Request) error {
	canary, err := canaryRequest(r, req.Release != nil)
	if err != nil {
		return err
	}
	for i := range req.Services {
		spec := &req.Services[i].Spec
		if spec.Name == "" {
			spec.Name = randomName()
		}
		if id := req.Services[i].ID; id != "" && req.Release != nil {
			specs.KeepCount(spec, serviceBeforeUpdate(c, id))
		}
		if err := specs.Normalize(spec, apiversion.Of(r)); err != nil {
			return err
		}
	}
	images, cancel := context.WithTimeout(r.Context(), localengine.RegistryTimeout)
	defer cancel()
	for _, svc := range req.Services {
		if svc.Rollback {
			continue
		}
		var old *cluster.Service
		if svc.ID != "" {
			old = withUsableLogin(r.Context(), serviceBeforeUpdate(c, svc.ID), imagecheck.ImageOf(svc.Spec))
		}
		if err := s.images.RefuseHidden(images, c, old, imagecheck.ImageOf(svc.Spec), svc.RegistryAuth); err != nil {
			return err
		}
		if err := s.images.CheckChange(images, c, old, svc.Spec, imagecheck.Login{Auth: svc.RegistryAuth}); err != nil {
			return err
		}
	}
	hasDomain := func(svc dryrun.Service) bool { return cluster.HasDomain(svc.Spec.Labels) }
	if i := slices.IndexFunc(req.Services, hasDomain); i >= 0 {
		if err := checkProxyPorts(r.Context(), c, req.Services[i].Spec); err != nil {
			return err
		}
	}
	return s.simulations.run(r.Context(), c, func(snap *cluster.Snapshot) error {
		sim, err := newDryRun(snap, req.MaxTasks(snap.Len(cluster.KindNode)))
		if err != nil {
			return err
		}
		pulls := admitIn(sim, r, req.Release != nil)
		sim.IsEmpty, sim.Canary = asksIfEmpty(r.Context(), c), canary
		if err := sim.Apply(&req); err != nil {
			return s.explainUnknownNetwork(r.Context(), err)
		}
		if err := checkPlannedCertificates(snap, req); err != nil {
			return err
		}
		if err := s.verifyPlannedPulls(images, req, *pulls); err != nil {
			return err
		}
		return respondWithDryRun(w, r, func(goOn func() bool) dryrun.Response {
			plan := sim.Run(goOn)
			stack := plannedStack(sim.World.Snapshot(), plan)
			if req.Release == nil || stack == "" {
				return plan
			}
			return dryrun.WithTable(plan, servicetable.Preview(sim.World, snap, stack, req.Release.Once))
		})
	})
}

// plannedStack returns the stack that a dry run has written to. Unlike a name in the request, that has been authorized.
func plannedStack(simulated *cluster.Snapshot, plan dryrun.Response) string {
	for _, p := range plan.Services {
		if svc := simulated.Service(p.ID); svc != nil {
			return svc.Spec.Labels[cluster.LabelStack]
		}
	}
	return ""
}

// newDryRun copies the state for a change that adds at most newTasks tasks.
func newDryRun(snap *cluster.Snapshot, newTasks uint64) (*dryrun.Simulation, error) {
	if tasks := uint64(snap.Len(cluster.KindTask)) + newTasks; tasks > maxDryRunTasks {
		return nil, apierror.Unavailable(
			"a dry run is limited to %d tasks in the whole cluster; this one would have %d",
			maxDryRunTasks, tasks)
	}
	return dryrun.New(snap, time.Now()), nil
}

// respondWithDryRun simulates for as long as the request lasts, and responds with the result.
func respondWithDryRun[T any](w http.ResponseWriter, r *http.Request, run func(goOn func() bool) T) error {
	steps := 0
	response := run(func() bool {
		steps++
		return steps <= maxDryRunSteps && r.Context().Err() == nil
	})
	if err := r.Context().Err(); err != nil {
		return fmt.Errorf("dry run interrupted after %s: %w; nothing was changed", humanize.Count(steps, "step"), err)
	}
	return reply(w, http.StatusOK, response)
}

// simulationLimiter lets one simulation run at a time: each needs a copy of the whole state.
type simulationLimiter chan struct{}

// run waits until no other simulation runs, and calls simulate with the state as it is then.
func (l simulationLimiter) run(ctx context.Context, c Manager, simulate func(*cluster.Snapshot) error) error {
	select {
	case l <- struct{}{}: // even if ctx has ended
	default:
		select {
		case l <- struct{}{}:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	defer func() { <-l }()
	snap, err := c.Read(ctx)
	if err != nil {
		return err
	}
	return simulate(withMemory(c, snap))
}

// dryRunNodes tells what a change of nodes would do. Nothing is stored.
func (s *Server) dryRunNodes(c Manager, w http.ResponseWriter, r *http.Request, req api.NodesRequest) error {
	return s.simulations.run(r.Context(), c, func(snap *cluster.Snapshot) error {
		sim, err := newDryRun(snap, 0)
		if err != nil {
			return err
		}
		for _, p := range req.Nodes {
			if err := applyToNode(r.Context(), c, sim.World, p); err != nil {
				return err
			}
		}
		return respondWithDryRun(w, r, sim.RunNodes)
	})
}

// applyToNode makes the change in a world, and refuses what the real request would refuse.
func applyToNode(ctx context.Context, c Manager, w *simulate.World, p api.PlannedNode) error {
	n, err := objects.Find[*cluster.Node](w.Snapshot(), cluster.KindNode, p.ID)
	if p.Spec == nil {
		n, err = objects.FindDeadNode(w.Snapshot(), p.ID)
	}
	if err != nil {
		return err
	}
	if p.Spec == nil {
		if err := checkRemoval(c, n, p.Force); err != nil {
			return err
		}
		return w.Commit(simulate.NodeRemoval(w.Snapshot(), n, w.Now())...)
	}
	if err := validateNode(*p.Spec); err != nil {
		return err
	}
	if p.Spec.Role == swarm.NodeRoleWorker && n.Spec.Role == swarm.NodeRoleManager {
		if err := retryDemotion(ctx, func() error { return checkDemotion(ctx, c, w.Snapshot(), n) }); err != nil {
			return err
		}
	}
	if p.MoveVolumes {
		if err := previewMoves(ctx, c, w, n.ID); err != nil {
			return err
		}
		n = w.Snapshot().Node(n.ID)
	}
	return w.UpdateNodes(func(spec *swarm.NodeSpec) { *spec = *p.Spec }, n)
}
