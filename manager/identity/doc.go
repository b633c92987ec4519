// Package identity authenticates nodes with mutual TLS. It creates and parses join tokens, runs the certificate
// authority, keeps a node's certificate on disk and up to date, and checks the certificates of peers. It does not know
// the state of the cluster: the manager decides which nodes to admit, with the functions of this package.
//
// # Trust
//
// When a cluster is created, a manager creates a [CA]: an ECDSA P-256 key and a self-signed root certificate. A join
// token has the SHA-256 digest of the root and a secret. The new node recognises the cluster by the digest, and the
// cluster recognises the new node by the secret. A node joins in these steps:
//
//  1. [Client.FetchRoot] downloads the root from any manager, does not trust the connection, and compares digests.
//  2. [Client.RequestCertificate] connects again, trusts only that root, and sends the token and a signing request.
//  3. The manager's [Issuer] calls [Authorise] to find out what the token allows, and [CA.Issue] signs.
//  4. [Store.Save] writes root, certificate and key to disk, all or none. [Join] takes all four steps.
//
// A node's certificate has everything that a peer needs: the common name is the node id, the organisational unit is
// swarm-worker or swarm-manager, and the organisation is the cluster id. [Identity] has these three values, read from
// a verified certificate.
//
// # Connections
//
// [ServerTLS] and [ClientTLS] read the [Store] at every handshake. The next connection uses a renewed certificate, and
// open connections continue. Peers are identified by role and node id and never by host name, because nodes change
// their address. Servers accept connections without a certificate, because new nodes have none. [Guard.RequireRole]
// decides who may call which handler; only [NewHandler]'s handler is open to everybody (swarm-semantics.md, 8.4).
//
// # Renewal
//
// [Renewer.Run] replaces the certificate at a random time between 50 % and 80 % of its validity. The current
// certificate authorises the next one; the join token is not needed and not kept.
//
// An expired certificate can still be renewed, a worker's for a year: see [RenewProtocol]. If the certificates of all
// managers have expired, there is no leader to ask, and each manager signs its own with the root key in its store:
// [Authority.SignOwn].
//
// A certificate that is not valid yet is renewed in the same ways. Its replacement is provisional: it also covers the
// old period, so a clock that is behind takes nothing away. See [Authority.Sign].
//
// # CA rotation
//
// [Authority.Configure] begins a rotation to another root. The old root signs the new root's key ([CA.CrossSign]).
// Certificates issued by the new root include this cross-signed certificate, so that nodes that only know the old root
// accept them:
//
//	old root ──signs──► cross-signed new root ──signs──► certificate ◄──signs── new root
//
// Nodes are told both roots, trust both ([Store.Trust]) and renew their certificates. A node with a new certificate
// shows the new issuer in its description. When [Outstanding] returns no more nodes, [Authority.Complete] drops the
// old root and creates join tokens with the digest of the new one. Until then, the rotation can be replaced or
// cancelled, because every certificate descends from the old root.
//
// An external CA keeps the root key outside the cluster. [Authority.Sign] then sends requests to the external CA in
// CFSSL's format, and only accepts a certificate for exactly the requested node and key. Before a cluster depends on
// an external CA, the CA has to sign a trial certificate.
//
// # Conventions
//
// Times come from the Now function of each Config and randomness from its Rand; nil means the system's. All exported
// types may be used concurrently unless they say otherwise. No goroutine outlives the call that started it.
package identity
