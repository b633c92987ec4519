package orchestrator

import (
	"slices"
	"strings"
	"testing"

	"github.com/miniswarm/miniswarm/cluster"
)

func TestRejectedReplicaTriesOtherNodes(t *testing.T) {
	const nodes = "node add n1 n2 n3;"
	for name, tc := range map[string]struct{ script, want string }{
		"rejected":      {nodes + "miss app:1; service web replicas=1", "n1 n1 n2 n3 n1"},
		"crash loop":    {nodes + "crash app:1; service web replicas=1", "n1 n1 n1 n1 n1"},
		"no other node": {"node add n1; miss app:1; service web replicas=1", "n1 n1 n1 n1 n1"},
		"new volume":    {nodes + "miss app:1; service web replicas=1 volume=data", "n1 n1 n2 n3 n1"},
		"volume with data": {
			nodes + "service web replicas=1 volume=data; run 1s; miss app:1; fail web.1", "n1 n1 n1 n1 n1",
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSim(t)
			for line := range strings.SplitSeq("history 100;"+tc.script+"; run 40s", ";") {
				if _, err := s.command(strings.Fields(line)); err != nil {
					t.Fatal(err)
				}
			}
			byAge := func(a, b *cluster.Task) int { return a.CreatedAt.Compare(b.CreatedAt) }
			var got []string
			for _, task := range slices.SortedFunc(s.state.Snapshot().Tasks(), byAge) {
				got = append(got, task.NodeID)
			}
			if !strings.HasPrefix(strings.Join(got, " "), tc.want) {
				t.Errorf("the tasks went to %q, want %s first", got, tc.want)
			}
		})
	}
}
