package engineapi

import (
	"net/http"
	"slices"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/rollout/members"
	"github.com/miniswarm/miniswarm/internal/volume/volumeplace"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/warnings"
	"github.com/miniswarm/miniswarm/orchestrator"
)

// nodeWarnings tells which replicas a change of a node would separate from their volumes. Nothing is stored.
func nodeWarnings(c Manager, w http.ResponseWriter, r *http.Request, req api.PlannedNode) error {
	snap, n, err := readObject[*cluster.Node](r.Context(), c, cluster.KindNode, req.ID)
	if err != nil {
		return err
	}
	messages := append([]string{}, volumeplace.NodeWarnings(snap, n, req.Spec)...) // a list in JSON
	notes := members.ActivationNotes(snap, n, req.Spec)
	return reply(w, http.StatusOK, api.NodeWarningsResponse{Warnings: messages, Notes: notes})
}

// serviceWarnings responds with what the nodes and the leader warn of about a service.
func serviceWarnings(c Manager, w http.ResponseWriter, r *http.Request) error {
	snap, svc, err := readObject[*cluster.Service](r.Context(), c, cluster.KindService, r.PathValue("id"))
	if err != nil {
		return err
	}
	// A command that probes the domains itself knows more about why requests fail, and sends requests=false.
	options := warnings.Options{FailingRequests: r.URL.Query().Get("requests") != "false", Unchecked: c.Unchecked}
	options.StoppedFirst = func(taskID string) bool {
		return slices.ContainsFunc(c.Decisions(taskID), func(d orchestrator.Decision) bool { return d.StopsFirst })
	}
	return reply(w, http.StatusOK, warnings.ForService(r.Context(), c, snap, svc, options))
}

// anonymousData responds with the paths at which a service has data in anonymous volumes or writable files.
func anonymousData(c Manager, w http.ResponseWriter, r *http.Request) error {
	snap, svc, err := readObject[*cluster.Service](r.Context(), c, cluster.KindService, r.PathValue("id"))
	if err != nil {
		return err
	}
	if r.URL.Query().Has("losses") && warnings.KeepsAllData(snap, svc) {
		return reply(w, http.StatusOK, []string{})
	}
	paths, err := warnings.AnonymousData(r.Context(), c.Dial, snap, svc)
	if err != nil {
		return err
	}
	return reply(w, http.StatusOK, paths)
}
