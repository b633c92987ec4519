package engineapi

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
)

func TestTakeOverNeedsAnAdministratorAndNewNodes(t *testing.T) {
	t.Parallel()
	w, key := withNeighbours(t)
	old := aNode("old", "old")
	old.Description = cluster.WithFeatureLevel(old.Description, cluster.MinFeatureLevel-1)
	old.Description.Engine.EngineVersion = "28.5"
	w.control.put(t, old)
	find := api.FindCompose.URL(nil, "shop")
	got := must[api.ComposeResponse](key, 200, "POST", find, api.ComposeQuery{})
	if slices.Contains(got.Unreachable, "old") {
		t.Errorf("an old node was asked: %v", got)
	}
	must[any](w, 409, "POST", find, api.ComposeQuery{TakeOver: true})
	must[any](key, 403, "POST", find, api.ComposeQuery{TakeOver: true})
	for _, route := range []api.Route{api.FindCompose, api.ReturnVolumes, api.RestoreCompose, api.UndoRestoreCompose} {
		must[any](key, 403, "POST", route.URL(nil, "bank"), api.ComposeQuery{})
	}
	must[any](key, 403, "POST", api.TakeOver.URL(nil, "shop"), api.TakeOverRequest{})
}

func TestAKeySeesOnlyItsPartOfAComposeProject(t *testing.T) {
	for _, name := range []string{"shop", "private"} {
		p := api.ComposeProject{
			Name: name, Dir: "/private", Networks: []api.ComposeNetwork{{Name: name, Guests: []string{"private"}}},
			Containers: []api.ComposeContainer{{Service: name}, {Name: "private", Service: "db", Mounts: []api.ComposeMount{
				{Source: "shop_db"}, {Source: "private"}, {Source: "/private"}, {Source: "private1", Anonymous: true},
			}}},
		}
		got := fmt.Sprint(visibleToKey(p, "shop", func(volume string) bool { return volume != "private" }))
		if strings.Contains(got, "private") || !strings.Contains(got, "shop_db") {
			t.Errorf("%s: %s", name, got)
		}
	}
}
