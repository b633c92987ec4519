package node

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/internal/testkit/wait"
	"github.com/miniswarm/miniswarm/manager/identity"
)

// socketTransport returns a transport to a node's socket.
func socketTransport(n *Node) *http.Transport {
	return &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", n.cfg.Socket)
		},
	}
}

// ask sends a request to a node's socket.
func ask(t *testing.T, n *Node, method, path string, body, into any) error {
	t.Helper()
	raw, err := json.Marshal(body)
	must(t, err)
	req, err := http.NewRequestWithContext(t.Context(), method, "http://node"+path, bytes.NewReader(raw))
	must(t, err)
	req.Header.Set("Content-Type", "application/json")
	resp, err := socketTransport(n).RoundTrip(req)
	must(t, err)
	defer resp.Body.Close()
	raw, err = io.ReadAll(resp.Body)
	must(t, err)
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s %s: %s: %s", method, path, resp.Status, raw)
	}
	if into != nil {
		must(t, json.Unmarshal(raw, into))
	}
	return nil
}

// rotateRoot changes the cluster's CA settings through a manager's API. It returns the cluster afterwards.
func rotateRoot(t *testing.T, n *Node, edit func(*swarm.CAConfig)) swarm.Swarm {
	t.Helper()
	var now swarm.Swarm
	must(t, ask(t, n, http.MethodGet, "/swarm", nil, &now))
	edit(&now.Spec.CAConfig)
	must(t, ask(t, n, http.MethodPost, fmt.Sprintf("/swarm/update?version=%d", now.Version.Index), now.Spec, nil))
	must(t, ask(t, n, http.MethodGet, "/swarm", nil, &now))
	return now
}

// awaitIssuer waits until the certificates of nodes are from a root.
func awaitIssuer(t *testing.T, root swarm.TLSInfo, nodes ...*Node) {
	t.Helper()
	wait.For(t, "nodes with certificates of another root", func() bool {
		for _, n := range nodes {
			if !sameIssuer(n.credentials.Current().TLSInfo(), root) {
				return false
			}
		}
		return true
	})
}

// removeNodeObject removes a node from the cluster, whatever its state.
func (c *testCluster) removeNodeObject(id string) {
	c.t.Helper()
	c.update(func(snap *cluster.Snapshot) []cluster.Change {
		if snap.Node(id) == nil {
			return nil
		}
		return []cluster.Change{cluster.RemoveOf(snap.Node(id))}
	})
}

// A rotation of the root CA is replaced by another one, and waits for a node that is off.
func TestRootRotation(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 2, 2)
	first, second, worker := c.nodes[0], c.nodes[1], c.nodes[2]
	const off = 3
	tokens := snapshot(t, first).Cluster().JoinTokens
	old := first.credentials.Current().TLSInfo()
	wait.For(t, "nodes that have reported their certificates", func() bool {
		for _, n := range c.nodes {
			if !sameIssuer(nodeOf(t, first, n.Info().NodeID).Description.TLSInfo, old) {
				return false
			}
		}
		return true
	})
	c.stop(off)

	created := rotateRoot(t, first, func(c *swarm.CAConfig) { c.ForceRotate++ })
	awaitIssuer(t, created.TLSInfo, first, second, worker)
	if got := worker.credentials.Current().TLSInfo().TrustRoot; got != old.TrustRoot {
		t.Error("a node reports another root than the old one before the rotation ends")
	}

	ca, err := identity.NewCA(identity.CAConfig{})
	must(t, err)
	key, err := ca.KeyPEM()
	must(t, err)
	given := rotateRoot(t, second, func(c *swarm.CAConfig) {
		c.SigningCACert, c.SigningCAKey = string(ca.Root().PEM()), string(key)
	})
	awaitIssuer(t, given.TLSInfo, first, second, worker)
	joined := c.join(identity.Worker)
	if !sameIssuer(joined.credentials.Current().TLSInfo(), given.TLSInfo) {
		t.Error("a node that joins during a rotation gets a certificate of the old root")
	}
	if now := snapshot(t, first).Cluster(); now.Rotation == nil || now.JoinTokens != tokens {
		t.Fatal("the rotation has ended although a node has no new certificate")
	}

	c.restart(off)
	wait.For(t, "end of the rotation", func() bool {
		snap := snapshot(t, first)
		return snap != nil && snap.Cluster().Rotation == nil
	})
	after := snapshot(t, first).Cluster()
	if !bytes.Equal(after.RootCA, ca.Root().PEM()) || !bytes.Equal(after.RootCAKey, key) ||
		after.RootRotationInProgress || after.TLSInfo.TrustRoot != string(ca.Root().PEM()) {
		t.Errorf("after the rotation the cluster shows %+v", after.TLSInfo)
	}
	wait.For(t, "nodes that trust only the new root, and report it", func() bool {
		for _, n := range c.nodes {
			reported := nodeOf(t, first, n.Info().NodeID).Description.TLSInfo.TrustRoot
			if !bytes.Equal(n.credentials.Current().Root.PEM(), after.RootCA) || reported != string(after.RootCA) {
				return false
			}
		}
		return true
	})
	late := newNode(t)
	run(t, late)
	err = late.Join(t.Context(), swarm.JoinRequest{
		ListenAddr:  freePort(t),
		RemoteAddrs: []string{first.current().state.AdvertiseAddr},
		JoinToken:   tokens.Worker,
	})
	if !errors.Is(err, identity.ErrOtherCluster) {
		t.Errorf("joining with a token of the old root: %v", err)
	}
	c.join(identity.Manager)
}

// The whole cluster was off for longer than its certificates are valid, and one node was removed before.
func TestAllCertificatesHaveExpired(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, 2)
	const removed = 4
	ids := map[string]bool{}
	for _, n := range c.nodes[:removed] {
		ids[n.Info().NodeID] = true
	}
	c.stop(removed)
	c.removeNodeObject(c.nodes[removed].Info().NodeID)
	for i := range removed {
		c.stop(i)
	}

	later := func(cfg *Config) {
		cfg.Now = func() time.Time { return time.Now().Add(91 * 24 * time.Hour) }
	}
	for i := range c.nodes {
		c.restart(i, later)
	}
	// renew skips the pause before the next attempt. Package identity shows that there is one.
	renew := func(n *Node) {
		if m := n.current(); m != nil && m.renewer != nil {
			m.renewer.RenewNow()
		}
	}
	for _, n := range c.nodes[:removed] {
		wait.For(t, "valid certificate", func() bool {
			if c := n.credentials.Current(); c != nil && c.CheckTime(n.cfg.Now()) == nil {
				return true
			}
			renew(n)
			return false
		})
	}
	wait.For(t, "cluster in which all nodes are ready", func() bool {
		for id := range ids {
			if nodeOf(t, c.nodes[0], id).Status.State != swarm.NodeStateReady {
				return false
			}
		}
		return true
	})
	for _, n := range c.nodes[:removed] {
		wait.Until(t, func() error { // the state "ready" may be from before the restart
			if info := n.Info(); !ids[info.NodeID] || info.Error != "" {
				return fmt.Errorf("after the renewal: %+v", info)
			}
			return nil
		})
	}
	n := c.nodes[removed]
	wait.For(t, "removed node", func() bool { renew(n); return n.Info().LocalNodeState == swarm.LocalNodeStateError })
	if text := n.Info().Error; !strings.Contains(text, "removed") {
		t.Errorf("the removed node says %q", text)
	}
}
