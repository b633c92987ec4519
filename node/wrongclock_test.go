package node

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
	"github.com/miniswarm/miniswarm/manager/backup"
	"github.com/miniswarm/miniswarm/manager/identity"
)

// farAhead is a clock that is ahead by more than the year for which a worker can renew an expired certificate.
func farAhead() time.Time { return time.Now().AddDate(2, 0, 0) }

// certifyAhead gives a node the certificate that a leader with the clock farAhead would issue.
func certifyAhead(t *testing.T, n *Node, c *cluster.Cluster) {
	t.Helper()
	ca, err := identity.LoadCA(c.RootCA, c.RootCAKey, identity.CAConfig{Now: farAhead})
	must(t, err)
	_, err = identity.Bootstrap(ca, n.credentials, n.credentials.Current().Identity, 0)
	must(t, err)
}

// checkBothClocks checks a node's certificate now and at farAhead. The node cannot know which of them is right.
func checkBothClocks(n *Node) error {
	c := n.credentials.Current()
	if c == nil {
		return errors.New("no certificate: " + n.Info().Error)
	}
	return errors.Join(c.CheckTime(time.Now()), c.CheckTime(farAhead()))
}

func TestRestartWithCertificatesFromTheFuture(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name     string
		managers int
		ahead    []int // the worker follows the managers
	}{
		{"only manager and worker", 1, []int{0, 1}},
		{"one of three", 3, []int{0}},
		{"all", 3, []int{0, 1, 2, 3}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			c := newTestCluster(t, tc.managers, 1)
			object := c.nodes[0].manager().store.Snapshot().Cluster()
			for _, i := range tc.ahead {
				c.stop(i)
				certifyAhead(t, c.nodes[i], object)
			}
			for _, i := range tc.ahead {
				c.restart(i)
			}
			for _, i := range tc.ahead {
				wait.Until(t, func() error { return checkBothClocks(c.nodes[i]) })
			}
			for _, n := range c.nodes {
				c.awaitSession(n)
			}
			c.write("afterwards")
		})
	}
}

func TestRecoverWithACertificateFromTheFuture(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, 1)
	n := c.nodes[0]
	certifyAhead(t, n, snapshot(t, n).Cluster())
	_, err := n.Recover(t.Context(), backup.RecoverRequest{Force: true}, nil)
	must(t, err)
	must(t, checkBothClocks(n))
	c.awaitSession(c.nodes[1])
}

// If the external CA does not replace a leader's certificate from the future, the leader uses the root's key.
func TestCertificateFromTheFutureWithAFailingExternalCA(t *testing.T) {
	t.Parallel()
	ca := httptest.NewServer(http.NotFoundHandler())
	defer ca.Close()
	c := newTestCluster(t, 1, 0)
	c.update(func(snap *cluster.Snapshot) []cluster.Change {
		next := *snap.Cluster()
		next.Spec.CAConfig.ExternalCAs = []*swarm.ExternalCA{{Protocol: swarm.ExternalCAProtocolCFSSL, URL: ca.URL}}
		return []cluster.Change{cluster.UpdateOf(&next)}
	})
	n := c.nodes[0]
	certifyAhead(t, n, snapshot(t, n).Cluster())
	n.current().renewer.RenewNow()
	wait.Until(t, func() error { return checkBothClocks(n) })
}
