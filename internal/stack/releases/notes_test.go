package releases

import (
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/api"
)

func TestNotesAreThoseOfTheLastCompleteDeployment(t *testing.T) {
	s := newShop(t)
	s.deploy(service("web", "app:1"))
	for _, step := range []struct {
		state          cluster.ReleaseState
		reported, want string
	}{
		{cluster.ReleaseSucceeded, "b a longer-than-any-digest", "a b"},
		{cluster.ReleaseFailed, "c", "a b"},
		{cluster.ReleaseInterrupted, "a c", "a c"},
		{cluster.ReleaseSucceeded, "", ""},
	} {
		s.send(s.begin(), api.ReleaseReport{State: step.state, Written: true, Notes: strings.Fields(step.reported)})
		if got := strings.Join(s.stack().View().Notes, " "); got != step.want {
			t.Errorf("%+v: got %q", step, got)
		}
	}
}
