package warnings

import (
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/metrics/usage"
)

func TestFailingRequestsAreThoseOfThePresentReplicas(t *testing.T) {
	// Each letter is a second with one request: + succeeds, - fails, and o fails at an old replica.
	for requests, want := range map[string]string{
		"": "", "--": "", "ooooo": "", "--------+++++": "", "ooo+-+-+": "",
		"++++++++---": "failed 3 of their last 5 requests", "----": "miniswarm.update.max-error-rate",
	} {
		state, svc, now := cluster.NewState(), &cluster.Service{}, time.Unix(1, 0)
		svc.ID, svc.SpecVersion.Index = "web", 2
		state.Restore(&cluster.Node{Node: swarm.Node{ID: "n"}})
		for version, id := range []string{"old", "new"} {
			task := &cluster.Task{Task: swarm.Task{ID: id, ServiceID: svc.ID, NodeID: "n"}}
			task.SpecVersion.Index = uint64(1 + version)
			state.Restore(task)
		}
		h, snap := usage.NewHistory(now), state.Snapshot()
		for _, letter := range requests {
			counts := map[rune]usage.Counts{
				'+': {TaskID: "new", Requests: 1}, '-': {TaskID: "new", Requests: 1, Errors: 1},
				'o': {TaskID: "old", Requests: 1, Errors: 1},
			}
			now = now.Add(time.Second)
			h.AddRequests(snap, now, "n", usage.ProxyReport{Span: time.Second, Counts: []usage.Counts{counts[letter]}})
		}
		got := failingRequests(snap, svc, h, now)
		if (got == nil) != (want == "") || got != nil && !strings.Contains(got[0].Message, want) {
			t.Errorf("%q: %v", requests, got)
		}
	}
}
