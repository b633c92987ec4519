package dockercli

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
)

// learner is a promoted node that votes from some time on.
type learner struct {
	client.APIClient
	votesFrom time.Time
}

func (l learner) NodeInspectWithRaw(context.Context, string) (n swarm.Node, _ []byte, _ error) {
	n.Status.State = swarm.NodeStateReady
	n.ManagerStatus = &swarm.ManagerStatus{Addr: "10.0.0.2:2399", Reachability: swarm.ReachabilityUnknown}
	if time.Now().After(l.votesFrom) {
		n.ManagerStatus.Reachability = swarm.ReachabilityReachable
	}
	return n, nil, nil
}

func TestAPromotionSucceedsOnlyWithAVote(t *testing.T) {
	for after, want := range map[time.Duration]string{10 * time.Second: "<nil>", time.Hour: "at 10.0.0.2:2399"} {
		synctest.Test(t, func(t *testing.T) {
			err := awaitVotes(t.Context(), learner{votesFrom: time.Now().Add(after)}, []string{"a", "b"})
			if !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("a vote after %s: %v", after, err)
			}
		})
	}
}
