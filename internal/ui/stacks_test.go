package ui

import (
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
)

// someStacks returns a stack whose second release was taken back, and one without a history.
func someStacks(at *moment) []api.Stack {
	then := at.frame().Time.Add(-time.Hour)
	service := func(name string) api.StackService {
		return api.StackService{ID: at.snap.ServiceNamed(name).ID, Name: "shop_" + name}
	}
	return []api.Stack{{
		Name: "shop", Services: []api.StackService{service("db"), service("web")},
		Releases: []api.Release{
			{Number: 1, Time: then, State: cluster.ReleaseSucceeded, Changes: []string{"db, web: added"}},
			{
				Number: 2, Time: then, State: cluster.ReleaseFailed, Reason: "service shop_web: " + markup,
				Changes: []string{"db: secret shop_password", "web: image shop:2, env MODE"},
			},
			{Number: 3, Time: then, State: cluster.ReleaseRollingOut, Restores: 1},
		},
	}, {Name: "tools"}}
}

func someImages(now time.Time) []api.Image {
	linux := []swarm.Platform{{OS: "linux", Architecture: "amd64"}}
	id := func(digits string) string { return "sha256:" + strings.Repeat(digits, 16) }
	return []api.Image{
		{ID: id("77c2"), Size: 2048, Pushed: now.Add(-2 * time.Hour), Holders: []string{"a"}, Managers: 3},
		{
			ID: id("1f0e"), Names: []string{"shop:1"}, Platforms: linux, Size: 80 << 20, Pushed: now,
			Holders: []string{"a", "b", "c"}, Managers: 3, Services: []string{"shop_web"}, Needed: true,
		},
		{
			ID: id("9ab4"), FormerNames: []string{"shop:1"}, Platforms: linux, Size: 79 << 20,
			Pushed: now.Add(-time.Hour), Holders: []string{"a", "b", "c"}, Managers: 3, Needed: true,
		},
	}
}

func TestStacksAndImagesComeNewestFirst(t *testing.T) {
	view, err := (&Live{Open: newFakeManager(t).open}).stacks(t.Context())
	must(t, err)
	shop := view.Stacks[0]
	expectEqual(t, "service", shop.Services[1].Name, "web")
	expectEqual(t, "newest release", shop.Releases[0].Origin, "rollback to 1")
	expectEqual(t, "newest image", view.Images[0].Name, "shop:1")
	expectEqual(t, "replaced image", view.Images[1].Name, "formerly shop:1")
}
