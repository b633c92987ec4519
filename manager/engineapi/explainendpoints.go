package engineapi

import (
	"net/http"
	"strconv"
	"time"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/admission/explain"
	"github.com/miniswarm/miniswarm/internal/admission/objects"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/api/apierror"
	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

func explainTask(c Manager, w http.ResponseWriter, r *http.Request) error {
	snap, err := c.Read(r.Context())
	if err != nil {
		return err
	}
	t, err := objects.FindTask(snap, r.PathValue("id"))
	if err != nil {
		return err
	}
	return reply(w, http.StatusOK, explain.New(withMemory(c, snap), c.Decisions, time.Now()).Task(t))
}

func (s *Server) explainService(c Manager, w http.ResponseWriter, r *http.Request) error {
	limit := explain.DefaultTasks
	if raw := r.URL.Query().Get("limit"); raw != "" {
		n, err := strconv.Atoi(raw)
		if err != nil || n < 0 {
			return apierror.BadRequest("invalid value for limit: %q is not a number of tasks", raw)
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
	v, err := diagnose(c, snap, svc)
	if err != nil { // the rest of the explanation needs no samples
		v = usage.Verdict{}
	}
	state := autoscaleState(c, svc)
	snap = withMemory(c, snap)
	if httpapi.Flag(r, "summary") {
		text := s.explainIndex.Load().Summary(snap, c.Decisions, svc, limit)
		httpapi.WriteJSON(w, http.StatusOK, api.Summary{Text: text + loadText(v, state, svc)})
	} else {
		response := explain.New(snap, c.Decisions, time.Now()).Service(svc, limit, compact)
		response.Verdict, response.Autoscale, response.Scalings = v, state, svc.Scalings
		response.Text += loadText(v, state, svc)
		httpapi.WriteJSON(w, http.StatusOK, response)
	}
	return nil
}
