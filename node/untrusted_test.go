package node

import (
	"bytes"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/internal/health/problems"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
)

// A node was off while the root CA rotated, and was removed so that the rotation could end. No manager that the node
// trusts can tell it. The node reports what it sees, and keeps its containers.
func TestNodeRemovedDuringARootRotationSaysSo(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, 1)
	first, n := c.nodes[0], c.nodes[1]
	addr := first.current().state.AdvertiseAddr
	if text := n.Info().Error; text != "" {
		t.Errorf("a node that has joined says %s", text)
	}
	c.stop(1)
	created := rotateRoot(t, first, func(c *swarm.CAConfig) { c.ForceRotate++ })
	awaitIssuer(t, created.TLSInfo, first)
	c.removeNodeObject(n.credentials.Current().Identity.NodeID)
	wait.For(t, "manager that trusts only the new root", func() bool {
		c := snapshot(t, first).Cluster()
		return c.Rotation == nil && bytes.Equal(first.credentials.Current().Root.PEM(), c.RootCA)
	})

	n = c.restart(1)
	wait.For(t, "node that says that it is not trusted", func() bool {
		return strings.Contains(n.Info().Error, textUntrusted) && logged(n, textUntrusted) > 0
	})
	if got := n.Info(); got.LocalNodeState != swarm.LocalNodeStateActive {
		t.Errorf("the node gave up by itself: %+v", got)
	}
	advice := map[string]string{}
	for _, f := range n.checkup(t.Context()).Findings {
		if f.Level != problems.Ok {
			advice[f.Check] = f.Cure
		}
	}
	if advice["managers"] != doctorHintUntrusted || advice["session"] != doctorHintUntrusted {
		t.Errorf("doctor advises %v", advice)
	}
	err := n.Rejoin(t.Context(), addr)
	if err == nil || !strings.Contains(err.Error(), textUntrusted) || !strings.Contains(err.Error(), hintUntrusted) {
		t.Errorf("rejoin says %v", err)
	}
	if count := logged(n, textUntrusted); count != 1 {
		t.Errorf("the log says it %d times", count)
	}
}
