package specs

import (
	"fmt"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/base/openfiles"
)

func TestPortsAndNetworksMustFitEveryNode(t *testing.T) {
	spec := func(ports int, networks string) (s swarm.ServiceSpec) {
		s.EndpointSpec = &swarm.EndpointSpec{Ports: make([]swarm.PortConfig, ports+1)}
		s.EndpointSpec.Ports[0].PublishMode = swarm.PortConfigPublishModeHost
		for _, id := range networks {
			s.TaskTemplate.Networks = append(s.TaskTemplate.Networks, swarm.NetworkAttachmentConfig{Target: string(id)})
		}
		return s
	}
	for name, tc := range map[string]struct {
		stored, next swarm.ServiceSpec
		update       bool
		want         string
	}{
		"at the limits":             {stored: spec(10, "abc"), next: spec(6, "bcd")},
		"ports add up":              {stored: spec(10, ""), next: spec(7, ""), want: "too many published ports"},
		"networks add up":           {stored: spec(0, "abc"), next: spec(0, "de"), want: "too many networks"},
		"an update replaces":        {stored: spec(10, "abc"), next: spec(16, "defg"), update: true},
		"over the limits already":   {stored: spec(20, "abcde"), next: spec(20, "abcde"), update: true},
		"further beyond the limits": {stored: spec(20, ""), next: spec(21, ""), update: true, want: "can hold 16"},
	} {
		stored := &cluster.Service{}
		stored.ID, stored.Spec = "stored", tc.stored
		changes := []cluster.Change{cluster.CreateOf(stored)}
		for limit, state := range map[openfiles.Limit]swarm.NodeState{0: "ready", 16: "down", 64: "ready", 999: "ready"} {
			n := &cluster.Node{}
			n.ID, n.Status.State, n.Description = fmt.Sprint(limit), state, openfiles.With(n.Description, limit)
			changes = append(changes, cluster.CreateOf(n))
		}
		state := cluster.NewState()
		if _, err := state.Apply(&cluster.Txn{Changes: changes}, 1); err != nil {
			t.Fatal(err)
		}
		var current *cluster.Service
		if tc.update {
			current = stored
		}
		err := CheckLimits(state.Snapshot(), tc.next, current)
		if (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: got %v, want %q", name, err, tc.want)
		}
	}
}
