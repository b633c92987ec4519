package identity

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"

	"github.com/docker/docker/api/types/swarm"
)

// Role is the role in a node's certificate. It is the Engine API's type.
type Role = swarm.NodeRole

// These are the roles of nodes. A manager may do everything that a worker may do.
const (
	Worker  Role = swarm.NodeRoleWorker
	Manager Role = swarm.NodeRoleManager
)

// These are the organisational units for the roles in a certificate, and the DNS name of a manager as certificate
// authority. They are Docker Swarm's values, for tools that read certificates.
const (
	workerUnit  = "swarm-worker"
	managerUnit = "swarm-manager"
	caName      = "swarm-ca"
)

func unitOf(r Role) (string, error) {
	switch r {
	case Worker:
		return workerUnit, nil
	case Manager:
		return managerUnit, nil
	}
	return "", fmt.Errorf("the node's role %q is neither %q nor %q"+hintBug, r, Worker, Manager)
}

// Identity identifies a node, as its certificate does.
type Identity struct {
	NodeID    string
	ClusterID string
	Role      Role
}

// describe returns the identity as errors show it.
func (id Identity) describe() string {
	return fmt.Sprintf("%s %s of cluster %s", id.Role, id.NodeID, id.ClusterID)
}

// errNoCertificate is returned for encrypted connections without a client certificate.
var errNoCertificate = errors.New("the other machine presented no certificate")

// FromTLS returns the peer of a connection accepted with [ServerTLS]. It returns an error if the peer has no
// certificate, if the certificate was not verified against the cluster's root, or if it is not a node's certificate.
func FromTLS(cs *tls.ConnectionState) (Identity, error) {
	if cs == nil {
		return Identity{}, errors.New("identify the caller: the connection is not TLS")
	}
	if len(cs.PeerCertificates) == 0 {
		return Identity{}, fmt.Errorf("unknown caller: %w", errNoCertificate)
	}
	if len(cs.VerifiedChains) == 0 {
		return Identity{}, errors.New("unknown caller: a connection that offers the TLS protocol " + RenewProtocol +
			" can only renew a certificate; connect without that protocol")
	}
	id, err := fromCertificate(cs.VerifiedChains[0][0])
	if err != nil {
		return Identity{}, fmt.Errorf("unknown caller: %w", err)
	}
	return id, nil
}

// fromCertificate reads the identity in a certificate. The caller verifies the certificate's signature. A field that
// occurs twice is an error: certificates of nodes have no such fields.
func fromCertificate(cert *x509.Certificate) (Identity, error) {
	sub := cert.Subject
	if sub.CommonName == "" || len(sub.OrganizationalUnit) != 1 ||
		len(sub.Organization) != 1 || sub.Organization[0] == "" {
		return Identity{}, fmt.Errorf("certificate of %q is not a node certificate: "+
			"it must have a node id, a role and a cluster id", sub)
	}
	id := Identity{NodeID: sub.CommonName, ClusterID: sub.Organization[0]}
	switch sub.OrganizationalUnit[0] {
	case workerUnit:
		id.Role = Worker
	case managerUnit:
		id.Role = Manager
	default:
		return Identity{}, fmt.Errorf("certificate of node %s has the role %q, which is neither %s nor %s: "+
			"it was not issued for a miniswarm node",
			id.NodeID, sub.OrganizationalUnit[0], workerUnit, managerUnit)
	}
	return id, nil
}

type contextKey struct{}

// NewContext returns a context with id as the caller of a request. [Guard.RequireRole] does this for HTTP handlers.
// Calls that do not arrive over the network use NewContext directly.
func NewContext(ctx context.Context, id Identity) context.Context {
	return context.WithValue(ctx, contextKey{}, id)
}

// FromContext returns the caller of the request that ctx belongs to. ok is false if the request did not pass
// [Guard.RequireRole].
func FromContext(ctx context.Context) (id Identity, ok bool) {
	id, ok = ctx.Value(contextKey{}).(Identity)
	return id, ok
}
