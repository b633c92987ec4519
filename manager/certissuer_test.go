package manager

import (
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/miniswarm/miniswarm/cluster"
	"github.com/miniswarm/miniswarm/manager/identity"
)

// A node that is left behind would block the next rotation of the root CA, which waits for all nodes.
func TestFailedJoinLeavesNoNode(t *testing.T) {
	s := newSolo(t)
	// The certificate of this server is not signed by the cluster's root, so it cannot sign for the cluster.
	broken := httptest.NewUnstartedServer(http.NotFoundHandler())
	broken.Config.ErrorLog = log.New(io.Discard, "", 0)
	broken.StartTLS()
	defer broken.Close()
	setExternalCAs := func(all ...*swarm.ExternalCA) {
		s.update(func(snap *cluster.Snapshot) cluster.Change {
			next := *snap.Cluster()
			next.Spec.CAConfig.ExternalCAs = all
			return cluster.UpdateOf(&next)
		})
	}
	setExternalCAs(&swarm.ExternalCA{Protocol: swarm.ExternalCAProtocolCFSSL, URL: broken.URL})
	c := s.store.Snapshot().Cluster()
	_, csr, err := identity.NewRequest()
	if err != nil {
		t.Fatal(err)
	}
	i := &certIssuer{m: s.m}
	req := identity.IssueRequest{CSR: string(csr), Token: c.JoinTokens.Worker, Availability: swarm.NodeAvailabilityDrain}
	_, err = i.Issue(t.Context(), req, nil, "127.0.0.1:5")
	if refusal, ok := errors.AsType[*identity.StatusError](err); !ok || refusal.Status != http.StatusServiceUnavailable ||
		!strings.Contains(err.Error(), "external CA "+broken.URL+": ") {
		t.Errorf("join with a broken external CA: %v", err)
	}
	for n := range s.store.Snapshot().Nodes() {
		if n.ID != soloNode {
			t.Errorf("the failed join has left node %s", n.ID)
		}
	}

	setExternalCAs()
	got, err := i.Issue(t.Context(), req, nil, "127.0.0.1:5")
	if err != nil {
		t.Fatal(err)
	}
	n := s.store.Snapshot().Node(got.NodeID)
	if n == nil || n.Spec.Availability != swarm.NodeAvailabilityDrain || n.Role != swarm.NodeRoleWorker {
		t.Errorf("the node that joined: %+v", n)
	}
	again, err := i.Issue(t.Context(), req, nil, "127.0.0.1:5") // as after a lost response
	if err != nil || again.NodeID != got.NodeID {
		t.Errorf("the repeated request returned %+v, %v", again, err)
	}
	// The root may be replaced after the certificate was signed and before the node is recorded.
	old := *s.store.Snapshot().Cluster()
	old.RootCA = append([]byte("another "), old.RootCA...)
	_, err = i.recordNode(t.Context(), &old, identity.Grant{NodeID: "new", Role: identity.Worker}, "", "")
	if err == nil || !strings.Contains(err.Error(), "has just been rotated") {
		t.Errorf("a node with a certificate of the old root: %v", err)
	}
}
