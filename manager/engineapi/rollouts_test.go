package engineapi

import (
	"net/http"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
	"github.com/miniswarm/miniswarm/internal/rollout/outcome"
)

func TestAKeyReadsOnlyTheRolloutsOfItsStacks(t *testing.T) {
	admin := privateWorld(t)
	key := admin.grant(cluster.Grant{Name: "ci", Stacks: []string{"staging"}})
	viewer := admin.grant(cluster.Grant{Name: "viewer", Read: true})
	results := func(w *world) map[string]outcome.Result {
		return must[map[string]outcome.Result](w, http.StatusOK, "GET",
			api.Rollouts.Path()+"?service=prod&service=staging&service=removed", nil)
	}
	if got := results(admin); len(got) != 2 || !hasPrivate(got["prod"].Reason) {
		t.Errorf("an administrator gets %+v", got)
	}
	if got := results(key); len(got) != 1 || got["staging"].Failure != outcome.ErrPaused {
		t.Errorf("a deploy key gets %+v", got)
	}
	if got := results(viewer); len(got) != 2 || hasPrivate(got["prod"].Reason) {
		t.Errorf("a viewer gets %+v", got)
	}

	for _, w := range []*world{key, viewer} {
		must[any](w, http.StatusForbidden, "GET", api.StackOutcome.Path("prod", "prod"), nil)
	}
	for release, want := range map[string]cluster.ReleaseState{
		"staging": cluster.ReleaseFailed, "prod": cluster.ReleaseSuperseded,
	} {
		got := must[api.ReleaseOutcome](key, http.StatusOK, "GET", api.StackOutcome.Path("staging", release), nil)
		if got.State != want {
			t.Errorf("the release of %s, at the path of the key's stack: %+v", release, got)
		}
	}
}

func TestRolloutsRefuseAnInvalidTime(t *testing.T) {
	privateWorld(t).refused("GET", api.Rollouts.Path()+"?since=yesterday", nil, http.StatusBadRequest,
		`invalid value "yesterday" for since: use a time in RFC 3339 format`)
}
