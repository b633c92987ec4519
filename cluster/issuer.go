package cluster

import (
	"time"

	"github.com/docker/docker/api/types/swarm"
)

// OwnIssuerID is the id of the [Issuer] that is the cluster's CA for private names.
const OwnIssuerID = "cluster"

// Issuer holds a private key with which the leader obtains TLS certificates for domains. The key belongs to an ACME
// account, or to the cluster's CA for private host names. It has nothing to do with the certificates of nodes.
type Issuer struct {
	// ID is [OwnIssuerID], or a digest of the URL of the ACME directory.
	ID string
	swarm.Meta
	// Key is in PEM. The API never returns it.
	Key []byte
	// Root is the certificate of the cluster's CA, in PEM.
	Root []byte `json:",omitempty"`
	// Orders has the times of the account's latest orders, oldest first.
	Orders []time.Time `json:",omitempty"`
}

// Issuer returns the issuer with an id, or nil.
func (s *Snapshot) Issuer(id string) *Issuer { return get[*Issuer](s, KindIssuer, id) }

// Kind implements Object.
func (*Issuer) Kind() Kind { return KindIssuer }

// ObjectID implements Object.
func (i *Issuer) ObjectID() string { return i.ID }

// ObjectName implements Object.
func (*Issuer) ObjectName() string { return "" }

// ObjectMeta implements Object.
func (i *Issuer) ObjectMeta() swarm.Meta { return i.Meta }

func (i *Issuer) copied() Object     { c := *i; return &c }
func (i *Issuer) stamp(m swarm.Meta) { i.Meta = m }
