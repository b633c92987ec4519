package localengine

import (
	"encoding/json"
	"net/http"
	"net/url"
	"strconv"

	"github.com/docker/docker/api/types/filters"

	"github.com/miniswarm/miniswarm/internal/api/httpapi"
	"github.com/miniswarm/miniswarm/manager/engineapi/internal/apiversion"
)

// These endpoints pass container requests to the local Docker Engine. The engine knows a cluster network only by the
// local network that implements it, so they translate network ids in filters and responses (localparts.go).

// labelTaskID marks the containers of tasks. The engine does not know that they are tasks.
const labelTaskID = "com.docker.swarm.task.id"

// InspectContainer shows a container with the ids of the cluster's networks.
func (e *Engine) InspectContainer(w http.ResponseWriter, r *http.Request) error {
	response := httpapi.NewBufferedResponse()
	e.ServeHTTP(response, r)
	if networkIDField.Match(response.Body.Bytes()) {
		body := e.NetworkIDs(r.Context()).replaceIn(response.Body.Bytes())
		response.Body.Reset()
		response.Body.Write(body)
		response.Header().Del("Content-Length")
	}
	response.SendTo(w)
	return nil
}

// ListContainers lists the engine's containers with the ids of the cluster's networks. It supports the filters that the
// engine cannot: is-task, and network with such an id.
func (e *Engine) ListContainers(w http.ResponseWriter, r *http.Request) error {
	query := r.URL.Query()
	args, err := filters.FromJSON(query.Get("filters"))
	wantTasks, valueErr := args.GetBoolOrDefault("is-task", false)
	if err != nil || valueErr != nil {
		return e.Pass(w, r) // the engine responds with the error
	}
	byTask := args.Contains("is-task")
	for _, value := range args.Get("is-task") {
		args.Del("is-task", value)
	}
	limit, _ := strconv.Atoi(query.Get("limit"))
	if byTask && limit > 0 { // the limit counts what passes the filter, and includes stopped containers
		query.Del("limit")
		query.Set("all", "1")
	}
	ids := e.NetworkIDs(r.Context())
	ids.WidenFilter(args)
	resp, err := e.Open(r.Context(), http.MethodGet, apiversion.Path(r, "/containers/json"),
		WithFilters(query, args), nil)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	var all []json.RawMessage
	if err := DecodeResponse(resp, &all); err != nil {
		return err
	}
	out := []json.RawMessage{}
	for _, c := range all {
		if (!byTask || isTask(c) == wantTasks) && (limit <= 0 || len(out) < limit) {
			out = append(out, ids.replaceIn(c))
		}
	}
	httpapi.WriteJSON(w, http.StatusOK, out)
	return nil
}

func isTask(container json.RawMessage) bool {
	var c struct{ Labels map[string]string }
	return json.Unmarshal(container, &c) == nil && c.Labels[labelTaskID] != ""
}

// WithFilters replaces the filters of a query, and returns the query.
func WithFilters(query url.Values, args filters.Args) url.Values {
	query.Del("filters")
	if text, err := filters.ToJSON(args); err == nil && text != "" {
		query.Set("filters", text)
	}
	return query
}
