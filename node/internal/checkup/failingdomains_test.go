package checkup

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/statuscode"
	"github.com/miniswarm/miniswarm/internal/usage"
)

func TestFailingDomain(t *testing.T) {
	seconds := func(n int, requests, errors float64) []usage.Point[usage.Replica] {
		use := usage.Replica{Requests: usage.Known(requests), Errors: usage.Known(errors)}
		return slices.Repeat([]usage.Point[usage.Replica]{{Use: use}}, n)
	}
	for name, c := range map[string]struct {
		ofPorts []string
		samples []usage.Point[usage.Replica]
		want    string
	}{
		"no requests": {},
		"some errors": {samples: seconds(30, 10, 1)},
		"one error":   {samples: append(seconds(29, 0, 0), seconds(1, 1, 1)...)},
		"all fail": {samples: append(seconds(27, 0, 0), seconds(3, 1, 1)...),
			want: "service web: 100% of the requests for its domains have failed in the last 30s"},
		"a wrong port":           {ofPorts: []string{"deaf", "deaf"}, want: "service web: deaf"},
		"the port is the reason": {ofPorts: []string{"deaf"}, samples: seconds(30, 1, 1), want: "service web: deaf"},
	} {
		var got []string
		for _, f := range FailingDomain("web", c.ofPorts, c.samples) {
			got = append(got, f.Says)
		}
		if strings.Join(got, "|") != c.want {
			t.Errorf("%s: %q", name, got)
		}
	}
}

func TestTheLogsExplainBadAnswers(t *testing.T) {
	svc, state := &cluster.Service{}, cluster.NewState()
	svc.ID, svc.Spec.Name = "s", "web"
	svc.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStatePaused, Message: statuscode.AnswersWorse.Text("all")}
	state.Restore(svc)
	if found := Services(state.Snapshot(), time.Time{}); !strings.Contains(found[0].Cure, "service logs web") {
		t.Error(found)
	}
}
