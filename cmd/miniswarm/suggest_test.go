package main

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"
)

// withoutServices starts a daemon that finds no service by name, and returns its address. Unless mayList is false, it
// lists prime and fastapi_fastapi-app. A request for one of these fails the test.
func withoutServices(t *testing.T, mayList bool) string {
	listed := make([]swarm.Service, 2)
	listed[0].Spec.Name, listed[1].Spec.Name = "prime", "fastapi_fastapi-app"
	listed[1].Spec.Labels = map[string]string{"com.docker.stack.namespace": "fastapi"}
	daemon := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Api-Version", "1.51")
		refuse := func(code int, text string) {
			w.WriteHeader(code)
			_ = json.NewEncoder(w).Encode(map[string]string{"message": text})
		}
		if strings.Contains(r.RequestURI, "prime") || strings.Contains(r.RequestURI, "fastapi_") {
			t.Errorf("the command acts on a suggestion: %s %s", r.Method, r.RequestURI)
		}
		_, afterServices, namesService := strings.Cut(r.URL.Path, "/services/")
		switch last := path.Base(r.URL.Path); {
		case last == "_ping":
		case last == "services" && r.FormValue("filters") != "":
			_, _ = w.Write([]byte("[]"))
		case last == "services" && !mayList:
			refuse(http.StatusForbidden, "this key may not list services")
		case last == "services":
			_ = json.NewEncoder(w).Encode(listed)
		case namesService:
			name, _, _ := strings.Cut(afterServices, "/")
			refuse(http.StatusNotFound, "service "+name+" not found")
		case strings.Contains(r.URL.Path, "/tasks/"):
			refuse(http.StatusNotFound, "task "+last+" not found")
		case strings.Contains(r.URL.Path, "/stacks/"):
			refuse(http.StatusNotFound, "stack fastapi has no service fastapi-ap; 'miniswarm stack services fastapi'")
		case strings.Contains(r.URL.Path, "domain"):
			refuse(http.StatusNotFound, `"prme" is not a domain or a service with a domain`)
		default: // the name is in the query or the body
			refuse(http.StatusNotFound, "service prme not found")
		}
	}))
	t.Cleanup(daemon.Close)
	return "tcp://" + daemon.Listener.Addr().String()
}

func TestUnknownServiceSuggestsTheNearOne(t *testing.T) {
	lists, refuses := withoutServices(t, true), withoutServices(t, false)
	for meant, commands := range map[string][]string{
		"prime": {
			"service scale prme=3", "service scale --dry-run prme=3", "service ps prme", "service ps --watch prme",
			"service logs prme", "service logs prme.1", "service inspect prme", "service inspect --pretty prme",
			"service update --force prme", "service update --env-add A=1 --dry-run prme", "service rollback prme",
			"service logs --since 1h prme",
			"service restart prme", "service rm prme", "service stats prme",
			"service explain prme", "service exec prme sh", "service exec prme.1 sh", "service run prme true",
			"service cp prme:/etc -", "service forward prme 80", "service runs prme", "task explain prme.1",
			"task ls --filter service=prme", "domain logs prme", "rebalance prme",
		},
		"fastapi_fastapi-app": {"service scale fastapi=12", "service logs fastapi-app", "service rm nothing fastapi"},
		"fastapi-app":         {"stack logs fastapi fastapi-ap"},
	} {
		for _, command := range commands {
			code, _, errs := callAt(t, lists, strings.Fields(command)...)
			plainCode, _, plain := callAt(t, refuses, strings.Fields(command)...)
			want := plain + "Did you mean '" + meant + "'?\n"
			if errs != want || code == 0 || code != plainCode {
				t.Errorf("%s: code %d (%d without a list), %q; want %q", command, code, plainCode, errs, want)
			}
		}
	}
}
