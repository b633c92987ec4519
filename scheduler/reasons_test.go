package scheduler

import (
	"slices"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestReasonsAreReadBackFromExplanations(t *testing.T) {
	for f := filterNone + 1; f < FilterStrategy; f++ { // the filters of a real cluster
		for n := range 3 {
			other := FilterResource
			if f == other {
				other = FilterPlatform
			}
			text := "no suitable node (" + other.explanation(n) + "; " + f.explanation(n) + ")"
			want := []Filter{f, other}
			slices.Sort(want)
			if got := Reasons(text); !slices.Equal(got, want) {
				t.Errorf("%s: %v, want %v", text, got, want)
			}
		}
	}
	for _, text := range []string{"", "no suitable node", "something else on 3 nodes"} {
		if got := Reasons(text); len(got) > 0 {
			t.Errorf("%q: %v", text, got)
		}
	}
}

func TestAlternativeForANodeOfUnknownPlatform(t *testing.T) {
	a, n, task := New(), &cluster.Node{}, &cluster.Task{}
	n.ID, n.Status.State = "vm1", swarm.NodeStateReady
	a.SetNode(n)
	task.ServiceID = "web"
	task.Spec.Placement = &swarm.Placement{Platforms: []swarm.Platform{{OS: "linux", Architecture: "amd64"}}}
	const want = "If vm1 reported a platform that the image supports, the task would go to vm1."
	if got := a.Alternatives(Group{Task: task, N: 1}, 0, time.Unix(1, 0)); len(got) != 1 || got[0].Text != want {
		t.Errorf("got %v, want %s", got, want)
	}
}
