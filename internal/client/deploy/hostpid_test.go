package deploy

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/api"
)

func TestHostPIDObstacle(t *testing.T) {
	onA := api.HostPID{Nodes: []string{"a"}}
	for name, c := range map[string]struct {
		support  api.HostPID
		deployed bool
		tasks    []swarm.Task
		want     string
	}{
		"a deploy key":           {support: api.HostPID{Denied: true}, want: "deploy keys"},
		"a new service":          {support: api.HostPID{}},
		"no node allows it":      {api.HostPID{}, true, nil, "--allow privileged"},
		"a task would move":      {onA, true, []swarm.Task{{NodeID: "a"}, {NodeID: "b"}}, "--allow privileged"},
		"all its nodes allow it": {onA, true, []swarm.Task{{NodeID: "a"}, {}}, ""},
	} {
		got := hostPIDObstacle(c.support, c.deployed, c.tasks)
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
