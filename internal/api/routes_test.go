package api

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestPathReachesItsRoute(t *testing.T) {
	for _, c := range []struct {
		route  Route
		values []string
		want   string
	}{
		{PlanNodes, nil, "/miniswarm/plan/nodes"},
		{ExplainService, []string{"a/{b}?"}, "/miniswarm/services/a%2F%7Bb%7D%3F/explain"},
		{NodePage, []string{"vm 1", "metrics"}, "/miniswarm/nodes/vm%201/metrics"},
		{TaskEngine, []string{"t", "_ping"}, "/miniswarm/tasks/t/engine/_ping"},
	} {
		path := c.route.Path(c.values...)
		if path != c.want {
			t.Errorf("%s: got %s, want %s", c.route, path, c.want)
		}
		mux, req := http.NewServeMux(), httptest.NewRequest(c.route.Method(), path, nil)
		mux.Handle(string(c.route), http.NotFoundHandler())
		mux.ServeHTTP(httptest.NewRecorder(), req)
		if req.Pattern != string(c.route) || len(c.values) > 0 && req.PathValue("id") != c.values[0] {
			t.Errorf("%s: reached %q with the id %q", path, req.Pattern, req.PathValue("id"))
		}
	}
	if got, want := TaskEngine.Path("t"), "/miniswarm/tasks/t/engine"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
