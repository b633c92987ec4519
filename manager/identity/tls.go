package identity

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
)

// RenewProtocol is the ALPN protocol that a client offers, before HTTP/1.1, to renew its certificate. On such a
// connection the server also accepts a certificate that is expired or not valid yet. So a node stays a member if it was
// off for longer than its certificate was valid, or got its certificate while the clocks were ahead.
//
// This allows nothing but the renewal:
//
//   - The handshake proves that the client has the key, as on any connection.
//   - The connection counts as not verified, so [FromTLS] and [Guard.RequireRole] refuse everything else. Only the
//     handler of [IssuePath] accepts it.
//   - That handler verifies the chain up to the cluster's root at a time when the certificate is valid, and the
//     cluster id.
//   - The issuer looks up the node in the store. A removed node is never found there.
//
// So a node can use its expired certificate until a person removes the node. A stolen key is worth no more than
// before: the thief could have renewed the certificate before it expired.
const RenewProtocol = "miniswarm-renew/1"

// httpProtocols are offered if the caller of ServerTLS or ClientTLS names none.
var httpProtocols = []string{"h2", "http/1.1"}

// ServerTLS returns the TLS configuration of a node's listener. A client certificate is optional, since new nodes have
// none, but an invalid certificate ends the handshake. [Guard] decides what a client may do.
//
// protocols are offered by ALPN in this order; the default is HTTP/2 and HTTP/1.1. Clients that offer [RenewProtocol]
// get HTTP/1.1. The configuration follows the store: while the store is empty, handshakes fail.
func ServerTLS(store *Store, protocols ...string) *tls.Config {
	if len(protocols) == 0 {
		protocols = httpProtocols
	}
	conf := &tls.Config{
		MinVersion: tls.VersionTLS12,
		NextProtos: protocols,
		Time:       store.cfg.Now,
		ClientAuth: tls.VerifyClientCertIfGiven,
		// A resumed session would skip the verification after a renewal or a change of the root. Connections between nodes
		// live long, so resumption would save little.
		SessionTicketsDisabled: true,
	}
	// http.Server.ServeTLS requires a certificate source in the outer configuration.
	conf.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
		c, err := store.required()
		if err != nil {
			return nil, err
		}
		return c.tls, nil
	}
	inner := conf.Clone()
	conf.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		c, err := store.required()
		if err != nil {
			return nil, err
		}
		fresh := inner.Clone()
		fresh.ClientCAs = c.Root.pool
		if slices.Contains(hello.SupportedProtos, RenewProtocol) {
			fresh.NextProtos, fresh.ClientAuth = []string{"http/1.1"}, tls.RequestClientCert
		}
		return fresh, nil
	}
	return conf
}

// ClientTLS returns the TLS configuration for connections to a node of this cluster with the given role. If nodeID is
// not empty, the peer must have this id. Host names are ignored: a certificate identifies its node at any address.
//
// Errors of the handshake match [ErrOtherCluster] or are a [*ClockError], where that is the reason.
func ClientTLS(store *Store, role Role, nodeID string, protocols ...string) *tls.Config {
	if len(protocols) == 0 {
		protocols = httpProtocols
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS12,
		NextProtos: protocols,
		Time:       store.cfg.Now,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			c, err := store.required()
			if err != nil {
				return nil, err
			}
			return c.tls, nil
		},
		// The standard verification needs a host name and a fixed root. VerifyConnection replaces it. Unlike
		// VerifyPeerCertificate, it also runs for resumed sessions.
		InsecureSkipVerify: true,
		VerifyConnection: func(cs tls.ConnectionState) error {
			_, err := store.verifyServer(cs, role, nodeID)
			return err
		},
	}
}

func (s *Store) required() (*Credentials, error) {
	if c := s.Current(); c != nil {
		return c, nil
	}
	return nil, ErrNotJoined
}

// verifyServer checks the peer that this node has connected to.
func (s *Store) verifyServer(cs tls.ConnectionState, role Role, nodeID string) (Identity, error) {
	c, err := s.required()
	if err != nil {
		return Identity{}, err
	}
	id, err := verifyChain(cs.PeerCertificates, c.Root, s.cfg.Now(), x509.ExtKeyUsageServerAuth)
	switch {
	case err != nil:
		return Identity{}, err
	case id.ClusterID != c.Identity.ClusterID:
		return Identity{}, fmt.Errorf("%w: connected to node %s of cluster %s, but this node belongs to cluster %s: "+
			"the address now belongs to a machine of another cluster with the same root CA",
			ErrOtherCluster, id.NodeID, id.ClusterID, c.Identity.ClusterID)
	case id.Role != role:
		return Identity{}, fmt.Errorf("connected to node %s, a %s; expected a %s: its role may have just changed",
			id.NodeID, id.Role, role)
	case nodeID != "" && id.NodeID != nodeID:
		return Identity{}, fmt.Errorf("connected to node %s instead of node %s, "+
			"whose address may now belong to another node", id.NodeID, nodeID)
	}
	return id, nil
}

// ServerIdentity returns the peer of a connection made with [ClientTLS], whose state is cs.
func (s *Store) ServerIdentity(cs *tls.ConnectionState) (Identity, error) {
	if cs == nil || len(cs.PeerCertificates) == 0 {
		return Identity{}, errors.New("identify the server: its certificate was read before the TLS handshake " +
			"was complete; this is a bug in miniswarm, please report it")
	}
	return fromCertificate(cs.PeerCertificates[0])
}
