package engineapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/dryrun"
	"github.com/miniswarm/miniswarm/internal/admission/explain"
	"github.com/miniswarm/miniswarm/internal/admission/objects"
	"github.com/miniswarm/miniswarm/internal/admission/specs"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/plural"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/apiversion"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/localengine"
)

// The bodies of GET /miniswarm/tasks/{id}/explain and GET /miniswarm/services/{id}/explain.
type (
	TaskExplanation    = explain.Task
	ServiceExplanation = explain.Service
	NodeLack           = explain.NodeLack
)

// The bodies of POST /miniswarm/plan.
type (
	PlanRequest    = dryrun.Request
	PlannedObject  = dryrun.Object
	PlannedService = dryrun.Service
	PlanAnswer     = dryrun.Answer
	ServicePlan    = dryrun.ServicePlan
	PlannedTask    = dryrun.Task
	FieldChange    = dryrun.FieldChange
)

func explainTask(c Control, w http.ResponseWriter, r *http.Request) error {
	snap, err := c.Read(r.Context())
	if err != nil {
		return err
	}
	t, err := objects.FindTask(snap, r.PathValue("id"))
	if err != nil {
		return err
	}
	httpapi.WriteJSON(w, http.StatusOK, explain.New(snap, c.Decisions, time.Now()).Task(t))
	return nil
}

func (s *Server) explainService(c Control, w http.ResponseWriter, r *http.Request) error {
	limit := explain.DefaultTasks
	if raw := r.URL.Query().Get("limit"); raw != "" {
		n, err := strconv.Atoi(raw)
		if err != nil || n < 0 {
			return httpapi.Errorf(http.StatusBadRequest, "invalid value for limit: %q is not a number of tasks", raw)
		}
		limit = n
	}
	compact, err := httpapi.Bool(r, "compact")
	if err != nil {
		return err
	}
	snap, svc, err := readObject[*cluster.Service](r.Context(), c, cluster.KindService, r.PathValue("id"))
	if err != nil {
		return err
	}
	if httpapi.Flag(r, "summary") {
		text := s.explainIndex.Load().Summary(snap, c.Decisions, svc, limit)
		httpapi.WriteJSON(w, http.StatusOK, struct{ Text string }{text})
	} else {
		httpapi.WriteJSON(w, http.StatusOK, explain.New(snap, c.Decisions, time.Now()).Service(svc, limit, compact))
	}
	return nil
}

const (
	// maxDryRunSteps limits how far a dry run simulates.
	maxDryRunSteps = 10_000
	// maxDryRunTasks limits the tasks of the cluster and of the change: a dry run reads them all.
	maxDryRunTasks = 500_000
)

// asDryRun replaces the usual answer to a timeout, which warns that the change may have been made.
func asDryRun(e endpoint) endpoint {
	return func(c Control, w http.ResponseWriter, r *http.Request) error {
		err := e(c, w, r)
		if !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
		status, _ := httpapi.StatusOf(err)
		return httpapi.Errorf(status, "the dry run did not finish in time, and nothing was changed; "+
			"try a smaller change, or check the managers with 'miniswarm doctor'")
	}
}

// dryRun tells what a change of services would do. Nothing is stored.
func (s *Server) dryRun(c Control, w http.ResponseWriter, r *http.Request) error {
	var req dryrun.Request
	if err := httpapi.ReadJSON(r, &req); err != nil {
		return err
	}
	for i := range req.Services {
		spec := &req.Services[i].Spec
		if spec.Name == "" {
			spec.Name = randomName()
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
			old = serviceBeforeUpdate(c, svc.ID)
		}
		if err := s.checkNewImage(images, c, old, svc.Spec, svc.RegistryAuth); err != nil {
			return err
		}
	}
	done, err := s.startDryRun(r.Context())
	if err != nil {
		return err
	}
	defer done()
	snap, err := c.Read(r.Context())
	if err != nil {
		return err
	}
	if err := checkDryRunSize(uint64(snap.Len(cluster.KindTask)) + req.MaxTasks(snap.Len(cluster.KindNode))); err != nil {
		return err
	}
	sim := dryrun.New(snap, time.Now())
	if err := sim.Apply(&req); err != nil {
		return s.explainUnknownNetwork(r.Context(), err)
	}
	steps := 0
	answer := sim.Run(func() bool {
		steps++
		return steps <= maxDryRunSteps && r.Context().Err() == nil
	})
	if err := r.Context().Err(); err != nil {
		return dryRunInterrupted(steps, err)
	}
	httpapi.WriteJSON(w, http.StatusOK, answer)
	return nil
}

func dryRunInterrupted(steps int, err error) error {
	return fmt.Errorf("dry run interrupted after %s: %w; nothing was changed", plural.Count(steps, "step"), err)
}

func checkDryRunSize(tasks uint64) error {
	if tasks > maxDryRunTasks {
		return httpapi.Errorf(http.StatusServiceUnavailable,
			"a dry run is limited to %d tasks in the whole cluster; this one would have %d",
			maxDryRunTasks, tasks)
	}
	return nil
}

// startDryRun waits until no other dry run is simulated. The caller must call done.
func (s *Server) startDryRun(ctx context.Context) (done func(), err error) {
	done = func() { <-s.dryRuns }
	select {
	case s.dryRuns <- struct{}{}: // even if ctx has ended
		return done, nil
	default:
	}
	select {
	case s.dryRuns <- struct{}{}:
		return done, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}
