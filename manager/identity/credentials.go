package identity

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

// Credentials prove a node's identity: its certificate, its key, and the root that it trusts. They are immutable; a
// renewal or a rotation of the root creates new ones.
type Credentials struct {
	Identity Identity
	Root     *Root
	leaf     *x509.Certificate
	issuer   *x509.Certificate // signed leaf; a root or a cross-signed root
	tls      *tls.Certificate
	certPEM  []byte
	keyPEM   []byte
}

// ParseCredentials checks that the certificate belongs to a node, is signed by the root and matches the key. It does
// not check whether the certificate is valid now: see [Credentials.CheckTime].
func ParseCredentials(rootPEM, certPEM, keyPEM []byte) (*Credentials, error) {
	root, err := ParseRoot(rootPEM)
	if err != nil {
		return nil, err
	}
	chain, err := parseCertificates(certPEM)
	if err != nil {
		return nil, fmt.Errorf("invalid node certificate: %w", err)
	}
	key, err := parseKey(keyPEM)
	if err != nil {
		return nil, fmt.Errorf("invalid node key: %w", err)
	}
	leaf := chain[0]
	id, err := fromCertificate(leaf)
	if err != nil {
		return nil, fmt.Errorf("invalid node certificate: %w", err)
	}
	if !certifies(leaf, key) {
		return nil, fmt.Errorf("the node key does not match the certificate of node %s", id.NodeID)
	}
	// Only the signatures matter here. verifyChain returns a ClockError after it has found the signatures good, so that
	// error is ignored.
	_, err = verifyChain(chain, root, leaf.NotAfter, x509.ExtKeyUsageClientAuth)
	if _, ok := errors.AsType[*ClockError](err); err != nil && !ok {
		const text = "the node certificate is not signed by the root CA that this node trusts"
		if errors.Is(err, ErrOtherCluster) { // its text says the same
			return nil, &rewordedError{text, err}
		}
		return nil, fmt.Errorf(text+": %w", err)
	}
	c := &Credentials{
		Identity: id,
		Root:     root,
		leaf:     leaf,
		issuer:   issuerOf(chain, root),
		certPEM:  certPEM,
		keyPEM:   keyPEM,
	}
	c.tls = &tls.Certificate{PrivateKey: key, Leaf: leaf}
	for _, cert := range chain {
		c.tls.Certificate = append(c.tls.Certificate, cert.Raw)
	}
	return c, nil
}

// Validity returns when the certificate becomes valid and when it expires.
func (c *Credentials) Validity() (notBefore, notAfter time.Time) {
	return c.leaf.NotBefore, c.leaf.NotAfter
}

// TLSInfo returns the trusted root and the issuer in the form of the Engine API. During a rotation, the issuer is the
// root that signed this node's certificate, old or new.
func (c *Credentials) TLSInfo() swarm.TLSInfo {
	info := c.Root.TLSInfo()
	info.CertIssuerSubject = bytes.Clone(c.issuer.RawSubject)
	info.CertIssuerPublicKey = bytes.Clone(c.issuer.RawSubjectPublicKeyInfo)
	return info
}

// issuerOf returns the certificate that signed chain[0], which descends from root.
func issuerOf(chain []*x509.Certificate, root *Root) *x509.Certificate {
	for _, c := range slices.Concat(chain[1:], root.certs) {
		if chain[0].CheckSignatureFrom(c) == nil {
			return c
		}
	}
	return root.certs[0]
}

// CheckTime returns an error that matches [ErrExpired] if the certificate has expired at now, and [ErrClockBehind] if
// it is not valid yet.
func (c *Credentials) CheckTime(now time.Time) error {
	switch {
	case now.After(c.leaf.NotAfter):
		return fmt.Errorf("%w (the certificate of node %s was valid until %s, this machine's clock says %s)",
			ErrExpired, c.Identity.NodeID, formatTime(c.leaf.NotAfter), formatTime(now))
	case now.Before(c.leaf.NotBefore):
		return fmt.Errorf("the certificate of node %s is valid only from %s, but this machine's clock says %s; "+
			"if that is wrong, %w",
			c.Identity.NodeID, formatTime(c.leaf.NotBefore), formatTime(now), ErrClockBehind)
	}
	return nil
}

// verifyChain checks that chain[0] is signed by root, directly or through the rest of chain, and is valid at the given
// time for usage. It returns the node's identity.
func verifyChain(chain []*x509.Certificate, root *Root, at time.Time, usage x509.ExtKeyUsage) (Identity, error) {
	if len(chain) == 0 {
		return Identity{}, errNoCertificate
	}
	opts := x509.VerifyOptions{
		Roots:         root.pool,
		Intermediates: x509.NewCertPool(),
		CurrentTime:   at,
		KeyUsages:     []x509.ExtKeyUsage{usage},
	}
	for _, c := range chain[1:] {
		opts.Intermediates.AddCert(c)
	}
	if _, err := chain[0].Verify(opts); err != nil {
		if expired, ok := errors.AsType[x509.CertificateInvalidError](err); ok && expired.Reason == x509.Expired {
			c := expired.Cert
			clock := &ClockError{Local: at, NotBefore: c.NotBefore, NotAfter: c.NotAfter}
			if c.IsCA {
				clock.whose = "the root CA's certificate"
			}
			return Identity{}, clock
		}
		if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
			return Identity{}, fmt.Errorf("%w: the certificate is not signed by this cluster's root CA", ErrOtherCluster)
		}
		return Identity{}, fmt.Errorf("verify certificate: %w", err)
	}
	return fromCertificate(chain[0])
}
