package engineapi

import (
	"net/http"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/access/audit"
	"github.com/miniswarm/miniswarm/internal/access/caller"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
	"github.com/miniswarm/miniswarm/internal/stack/releases"
)

// These endpoints record and show the release history, and roll back a stack. A release is one deployment of a stack.

func listStacks(c Manager, w http.ResponseWriter, r *http.Request) error {
	snap, err := c.Read(r.Context())
	if err != nil {
		return err
	}
	out := []api.Stack{}
	for _, stack := range releases.All(snap, time.Now()) {
		if stack.Exists() {
			out = append(out, stack.View())
		}
	}
	return reply(w, http.StatusOK, out)
}

func stackHistory(c Manager, w http.ResponseWriter, r *http.Request) error {
	snap, err := c.Read(r.Context())
	if err != nil {
		return err
	}
	stack := releases.Of(snap, r.PathValue("id"), time.Now())
	if !stack.Exists() {
		return releases.NotFound(r.PathValue("id"))
	}
	return reply(w, http.StatusOK, stack.View())
}

// editStack commits what edit does to the stack that the request names, and responds with its result.
func editStack[A any](c Manager, w http.ResponseWriter, r *http.Request, edit func(*releases.Stack) (A, error)) error {
	var response A
	_, err := c.Update(r.Context(), func(snap *cluster.Snapshot) (txn *cluster.Txn, err error) {
		stack := releases.Of(snap, r.PathValue("id"), time.Now())
		stack.ByKey = restricted(r)
		if audit.IsOn(snap) {
			stack.Author = caller.Of(r.Context()).Name()
		}
		if response, err = edit(stack); err != nil {
			return nil, err
		}
		return stack.Txn(), nil
	})
	if err != nil {
		return err
	}
	return reply(w, http.StatusOK, response)
}

func (s *Server) beginRelease(c Manager, w http.ResponseWriter, r *http.Request, req api.BeginRequest) error {
	before, err := statusesBefore(c, r)
	if err != nil {
		return err
	}
	confirmed := s.confirmed()
	return editStack(c, w, r, func(s *releases.Stack) (api.Release, error) {
		s.Before, s.Confirmed = before, confirmed
		return s.Begin(req, c.IDs()), nil
	})
}

func reportRelease(c Manager, w http.ResponseWriter, r *http.Request, report api.ReleaseReport) error {
	var statuses map[string]int
	if report.State == cluster.ReleaseFailed {
		statuses = statusesAtFailure(c, r)
	}
	return editStack(c, w, r, func(s *releases.Stack) (api.Release, error) {
		s.Before = statuses
		return s.Report(r.PathValue("release"), report)
	})
}

func (s *Server) rollBackStack(c Manager, w http.ResponseWriter, r *http.Request, req api.RollbackRequest) error {
	confirmed := s.confirmed()
	if req.DryRun {
		return asDryRun(func(c Manager, w http.ResponseWriter, r *http.Request) error {
			return s.simulations.run(r.Context(), c, func(snap *cluster.Snapshot) error {
				return dryRunRollback(snap, confirmed, c.IDs(), w, r, req)
			})
		})(c, w, r)
	}
	var before map[string]int
	if req.Undo == "" && req.Continue == "" { // otherwise the newest release has the domains' HTTP statuses
		var err error
		if before, err = statusesBefore(c, r); err != nil {
			return err
		}
	}
	return editStack(c, w, r, func(s *releases.Stack) (api.RollbackResponse, error) {
		s.Before, s.Confirmed = before, confirmed
		return s.RollBack(req, c.IDs())
	})
}

func dryRunRollback(
	snap *cluster.Snapshot, confirmed outcome.Confirmed, ids cluster.IDs,
	w http.ResponseWriter, r *http.Request, req api.RollbackRequest,
) error {
	stack := releases.Of(snap, r.PathValue("id"), time.Now())
	stack.ByKey, stack.Confirmed = restricted(r), confirmed
	response, err := stack.RollBack(req, ids)
	if err != nil {
		return err
	}
	sim, err := newDryRun(snap, 0) // the rollback has checked the limit of tasks
	if err != nil {
		return err
	}
	admitIn(sim, r, true) // a release has no image that is new to its stack
	if err := sim.Commit(stack.Changes()); err != nil {
		return err
	}
	return respondWithDryRun(w, r, func(goOn func() bool) api.RollbackResponse {
		response.Release, response.Plan = nil, sim.Run(goOn).Text
		return response
	})
}
