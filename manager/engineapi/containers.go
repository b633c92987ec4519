package engineapi

import (
	"encoding/json"
	"net/http"
	"net/url"
	"strconv"

	"github.com/docker/docker/api/types/filters"

	"github.com/miniswarm/miniswarm/internal/api/httpapi"
)

// labelTaskID marks the containers of tasks. The engine does not know that they are tasks.
const labelTaskID = "com.docker.swarm.task.id"

// inspectContainer shows a container with the ids of the cluster's networks.
func (s *Server) inspectContainer(w http.ResponseWriter, r *http.Request) error {
	answer := newBufferedAnswer()
	s.toEngine(answer, r)
	if networkIDField.Match(answer.body.Bytes()) {
		body := s.networkIDs(r.Context()).replaceIn(answer.body.Bytes())
		answer.body.Reset()
		answer.body.Write(body)
		answer.header.Del("Content-Length")
	}
	answer.sendTo(w)
	return nil
}

// listContainers lists the engine's containers with the ids of the cluster's networks. It answers the filters that the
// engine cannot: is-task, and network with such an id.
func (s *Server) listContainers(w http.ResponseWriter, r *http.Request) error {
	query := r.URL.Query()
	args, err := filters.FromJSON(query.Get("filters"))
	wantTasks, valueErr := args.GetBoolOrDefault("is-task", false)
	if err != nil || valueErr != nil {
		return s.passToEngine(w, r) // the engine answers with the error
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
	ids := s.networkIDs(r.Context())
	ids.widenFilter(args)
	resp, err := s.engine.open(r.Context(), http.MethodGet, versionedPath(r, "/containers/json"),
		withFilters(query, args), nil)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	var all []json.RawMessage
	if err := decodeAnswer(resp, &all); err != nil {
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

// withFilters replaces the filters of a query, and returns the query.
func withFilters(query url.Values, args filters.Args) url.Values {
	query.Del("filters")
	if text, err := filters.ToJSON(args); err == nil && text != "" {
		query.Set("filters", text)
	}
	return query
}
