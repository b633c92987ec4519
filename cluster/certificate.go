package cluster

import (
	"iter"

	"github.com/docker/docker/api/types/swarm"
)

// Certificate is what the proxy presents for one name, and how far the next one is.
type Certificate struct {
	ID string
	swarm.Meta
	// Name is as in [Domain].
	Name string
	// Chain and Key are in PEM, and empty until the first certificate is there. The API never returns the key.
	Chain, Key []byte
	// Thumbprint is that of the ACME account that orders for this name, empty if none does. With it every node can
	// answer the CA's challenges.
	Thumbprint string `json:",omitempty"`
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
