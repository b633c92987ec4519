package engineapi

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
)

func TestNewContentUnderTheSameName(t *testing.T) {
	for _, kind := range []string{"secret", "config"} {
		t.Run(kind, func(t *testing.T) {
			w, list := newWorld(t), "/"+kind+"s"
			route := "/miniswarm" + list + "/key/content"
			set := func(content string, dry bool) api.ContentResponse {
				t.Helper()
				return must[api.ContentResponse](w, 200, "POST", route, api.ContentRequest{Data: []byte(content), DryRun: dry})
			}
			wantListed := func(id string) {
				t.Helper()
				listed := must[[]struct{ ID string }](w, 200, "GET", list, nil)
				if named := must[struct{ ID string }](w, 200, "GET", list+"/key", nil); len(listed) != 1 ||
					listed[0].ID != id || named.ID != id {
					t.Fatalf("listed %v, named %v, want %s", listed, named, id)
				}
			}
			w.refused("POST", route, api.ContentRequest{Data: []byte("x")}, 404, kind+" key not found")
			first := must[struct{ ID string }](w, 201, "POST", list+"/create",
				map[string]any{"Name": "key", "Data": []byte("one")}).ID
			c := &swarm.ContainerSpec{Image: "web"}
			if kind == "secret" {
				c.Secrets = []*swarm.SecretReference{
					{SecretID: first, SecretName: "key", File: &swarm.SecretReferenceFileTarget{Name: "key"}},
				}
			} else {
				c.Configs = []*swarm.ConfigReference{
					{ConfigID: first, ConfigName: "key", File: &swarm.ConfigReferenceFileTarget{Name: "key"}},
				}
			}
			spec := swarm.ServiceSpec{Annotations: swarm.Annotations{Name: "web"}}
			spec.TaskTemplate.ContainerSpec = c
			must[json.RawMessage](w, 201, "POST", "/services/create", spec)

			if a := set("one", false); a.Changed || a.ID != first || len(a.Outdated) > 0 {
				t.Errorf("the same content: %+v", a)
			}
			if a := set("two", true); !a.Changed || a.ID != "" {
				t.Errorf("a dry run: %+v", a)
			}
			for _, c := range []struct {
				path string
				req  api.ContentRequest
				says string
			}{
				{route, api.ContentRequest{}, "must be larger than 0"},
				{route, api.ContentRequest{Data: []byte("x"), Labels: map[string]string{"com.docker.stack.namespace": "s"}},
					"is not part of this stack"},
				{strings.Replace(route, "key", first[:2], 1), api.ContentRequest{Data: []byte("x")}, "not found"},
			} {
				if a := w.do("POST", c.path, c.req); a.status < 400 || !strings.Contains(a.body, c.says) {
					t.Errorf("got %d %s, want %q", a.status, a.body, c.says)
				}
			}
			wantListed(first)

			second := set("two", false)
			if !second.Changed || second.ID == first || !slices.Equal(second.Outdated, []string{"web"}) {
				t.Errorf("new content: %+v", second)
			}
			wantListed(second.ID)
			if a := set("one", false); !a.Changed || a.ID != first || len(a.Outdated) > 0 {
				t.Errorf("the first content again: %+v", a)
			}
			wantListed(first)
			set("two", false)

			// The service still has the first version, and that holds the name.
			w.refused("DELETE", list+"/key", nil, 400,
				"rpc error: code = InvalidArgument desc = "+kind+" 'key' is in use by the following service: web")
			w.do("DELETE", "/services/web", nil)
			must[json.RawMessage](w, 200, "GET", list+"/"+first, nil)
			if a := w.do("DELETE", list+"/key", nil); a.status != 204 {
				t.Fatalf("remove: %d %s", a.status, a.body)
			}
			w.refused("GET", list+"/"+first, nil, 404, kind+" "+first+" not found")
		})
	}
}

func TestTheStableVersionOfACanaryUsesItsSecrets(t *testing.T) {
	svc := &cluster.Service{CanarySlots: []int{1}}
	svc.ID, svc.Spec.Name, svc.PreviousSpec = "api", "api", &swarm.ServiceSpec{}
	svc.PreviousSpec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{
		Secrets: []*swarm.SecretReference{{SecretID: "1", SecretName: "key"}},
	}
	state := cluster.NewState()
	state.Restore(svc)
	users := usersOf(state.Snapshot(), cluster.KindSecret, "key", func(string) bool { return true })
	if !slices.Equal(users, []string{"api"}) {
		t.Errorf("the secret is used by %v", users)
	}
}
