package cluster

import (
	"iter"
	"time"

	"github.com/docker/docker/api/types/swarm"
)

// Certificate is the TLS certificate that the reverse proxy presents for one host name, with the state of its renewal.
type Certificate struct {
	// ID is the host name.
	ID string
	swarm.Meta
	// Name is as in [Domain].
	Name string
	// Chain and Key are in PEM, and empty until the first certificate is there. The API never returns the key.
	Chain, Key []byte
	// Thumbprint is the key thumbprint of the ACME account that orders this certificate, empty if none does. With it
	// every node can answer the CA's challenges.
	Thumbprint string `json:",omitempty"`

	// Source and Origin say where Chain came from. Origin is the URL of an ACME directory, the id of a secret, or the
	// wildcard whose certificate was copied.
	Source CertificateSource `json:",omitempty"`
	Origin string            `json:",omitempty"`
	// Issuer, NotBefore and NotAfter repeat what Chain says.
	Issuer              string    `json:",omitempty"`
	NotBefore, NotAfter time.Time `json:",omitzero"`
	// RenewAt is the time that the CA suggests for the renewal, zero if it suggests none. AskAt is when it is asked again.
	RenewAt, AskAt time.Time `json:",omitzero"`
	// UnusedSince is set while no service has the name. Such a certificate is kept in case the name is used again.
	UnusedSince time.Time `json:",omitzero"`
	// Problem says why the leader cannot obtain the next certificate.
	Problem CertificateProblem `json:",omitzero"`
	// Ordering is the state of the ACME order and its retries.
	Ordering Ordering `json:",omitzero"`
	// DNS is the state of the DNS challenge.
	DNS DNSChallenge `json:",omitzero"`
	// Issued has the certificates that CAs have issued for the name in the last week, oldest first.
	Issued []Issuance `json:",omitempty"`
}

// CertificateSource is a way to get a certificate.
type CertificateSource string

// The sources of certificates: an ACME CA, the cluster's own CA, or a secret with a custom certificate.
const (
	SourceACME    CertificateSource = "acme"
	SourceCluster CertificateSource = "cluster"
	SourceSecret  CertificateSource = "secret"
)

// CertificateProblem describes a problem with a certificate. Says is the message and Cure the hint. Programs compare
// Code.
type CertificateProblem struct{ Code, Says, Cure string }

// Ordering is all that a new leader needs to continue an order, or to continue waiting.
type Ordering struct {
	// Directory is the URL of the CA to which the other fields apply.
	Directory string
	// Key is the key of the next certificate, in PEM. It is stored before the order is placed, and URL after that.
	Key []byte `json:",omitempty"`
	URL string `json:",omitempty"`
	// Doubted is when the leader's own check of the name first failed.
	Doubted time.Time `json:",omitzero"`
	// Refusals counts the attempts in a row that the CA has refused, Outages those to which it has not responded.
	Refusals, Outages int `json:",omitempty"`
	// Failure describes the last attempt, and Circumstances is a digest of the settings and DNS records that it had.
	Failure       CertificateProblem `json:",omitzero"`
	Circumstances string             `json:",omitempty"`
	// RetryAt is the time of the next attempt. A change of Circumstances brings it forward, but not before Earliest.
	RetryAt, Earliest time.Time `json:",omitzero"`
}

// Issuance is a certificate that counts against the rate limits of a CA.
type Issuance struct {
	Directory string
	Time      time.Time
}

// Certificate returns the certificate with an id, or nil.
func (s *Snapshot) Certificate(id string) *Certificate {
	return get[*Certificate](s, KindCertificate, id)
}

// Certificates returns all certificates.
func (s *Snapshot) Certificates() iter.Seq[*Certificate] {
	return all[*Certificate](s, KindCertificate)
}

// Kind implements Object.
func (*Certificate) Kind() Kind { return KindCertificate }

// ObjectID implements Object.
func (c *Certificate) ObjectID() string { return c.ID }

// ObjectName implements Object.
func (c *Certificate) ObjectName() string { return c.Name }

// ObjectMeta implements Object.
func (c *Certificate) ObjectMeta() swarm.Meta { return c.Meta }

func (c *Certificate) copied() Object     { d := *c; return &d }
func (c *Certificate) stamp(m swarm.Meta) { c.Meta = m }
