package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"github.com/docker/docker/pkg/progress"
	"github.com/docker/docker/pkg/streamformatter"
)

const (
	// rotationGrace is how long a rotation may make no progress before the nodes are named that it waits for. Nodes
	// renew their certificates within seconds.
	rotationGrace = 5 * time.Second
	// maxRotationNodes limits how many nodes are named.
	maxRotationNodes = 8
	// digestID is the ID of the line with the root's digest in Docker's progress.
	digestID = "desired root digest"
	// digestLabel is shown instead of digestID.
	digestLabel = "checksum of the new root certificate"
)

// rotationClient is the client of Docker's progress display for a rotation of the root certificate. It adds the nodes
// that the rotation waits for. Only the display's goroutine uses it.
type rotationClient struct {
	client.APIClient
	out *io.PipeWriter
	now func() time.Time

	rotating bool
	root     swarm.TLSInfo // the new one
	waiting  string        // the nodes without a new certificate
	since    time.Time     // when waiting last changed
	printed  string        // the last value of waiting that was shown
}

// SwarmInspect implements client.APIClient.
func (c *rotationClient) SwarmInspect(ctx context.Context) (swarm.Swarm, error) {
	sw, err := c.APIClient.SwarmInspect(ctx)
	if err == nil {
		c.rotating, c.root = sw.RootRotationInProgress, sw.TLSInfo
	}
	return sw, err
}

// NodeList implements client.APIClient.
func (c *rotationClient) NodeList(ctx context.Context, opts swarm.NodeListOptions) ([]swarm.Node, error) {
	nodes, err := c.APIClient.NodeList(ctx, opts)
	if err == nil {
		c.showWaiting(nodes)
	}
	return nodes, err
}

// showWaiting shows the nodes that the rotation waits for, once they have been the same for a while.
func (c *rotationClient) showWaiting(nodes []swarm.Node) {
	waiting, advice := nodesWithoutRoot(nodes, c.root)
	if waiting != c.waiting {
		c.waiting, c.since = waiting, c.now()
	}
	switch {
	case waiting == c.printed:
		return
	case waiting == "":
		waiting = "the last step (every node has its new certificate)"
	case c.now().Sub(c.since) < rotationGrace:
		return
	}
	c.printed = c.waiting
	out := streamformatter.NewJSONProgressOutput(c.out, false)
	progress.Update(out, "waiting for", waiting)
	progress.Update(out, "what to do", advice)
}

// nodesWithoutRoot returns the nodes whose certificate the new root has not signed yet, and what to do about them.
func nodesWithoutRoot(nodes []swarm.Node, root swarm.TLSInfo) (names, advice string) {
	count := map[string]int{} // by host name
	for _, n := range nodes {
		count[n.Description.Hostname]++
	}
	var all []string
	down, manager := false, false
	for _, n := range nodes {
		tls := n.Description.TLSInfo
		if bytes.Equal(tls.CertIssuerPublicKey, root.CertIssuerPublicKey) &&
			bytes.Equal(tls.CertIssuerSubject, root.CertIssuerSubject) {
			continue
		}
		name := cmp.Or(n.Description.Hostname, n.ID)
		if count[n.Description.Hostname] > 1 {
			name = n.ID
		}
		all = append(all, fmt.Sprintf("%s (%s)", name, n.Status.State))
		if n.Status.State != swarm.NodeStateReady && n.Status.State != swarm.NodeStateDisconnected {
			down, manager = true, manager || n.Spec.Role == swarm.NodeRoleManager
		}
	}
	slices.Sort(all)
	if len(all) > maxRotationNodes {
		all = append(all[:maxRotationNodes], fmt.Sprintf("%d more", len(all)-maxRotationNodes))
	}
	switch {
	case len(all) == 0:
		advice = "nothing"
	case manager:
		advice = "start the nodes that are down ('miniswarm start' there), or remove them with 'miniswarm node rm' " +
			"(managers: 'node demote' first)"
	case down:
		advice = "start the nodes that are down ('miniswarm start' there), or remove them with 'miniswarm node rm'"
	default:
		advice = "wait for these nodes to renew their certificates; " +
			"if that takes more than a minute, run 'miniswarm doctor' on a manager"
	}
	return strings.Join(all, ", "), advice
}

// rotationWriter gets the messages of Docker's progress, one with each write. It drops the root's digest during the
// rotation, because that is still the old one's. It also drops Docker's two lines after Ctrl-C, which name a tool that
// miniswarm does not have; runCA prints its own.
type rotationWriter struct{ client *rotationClient }

// Write implements io.Writer.
func (w rotationWriter) Write(message []byte) (int, error) {
	if w.client.rotating && bytes.Contains(message, []byte(`"`+digestID+`"`)) {
		return len(message), nil
	}
	if bytes.Contains(message, []byte("continuing in background")) || bytes.Contains(message, []byte("`swarmctl ")) {
		return len(message), nil
	}
	if _, err := w.client.out.Write(bytes.ReplaceAll(message, []byte(digestID), []byte(digestLabel))); err != nil {
		return 0, err
	}
	return len(message), nil
}

// Close implements io.Closer.
func (w rotationWriter) Close() error { return w.client.out.Close() }
